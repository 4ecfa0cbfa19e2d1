package leasing

import (
	"strings"
	"testing"
)

func TestHugeValueIsUnreadableAndNotWrittenBack(t *testing.T) {
	huge := strings.Repeat("x", maxReadLen)
	for key, value := range map[string]string{
		idPrefix + "a":         `{"token":1,"id":"` + huge + `"}`,
		SessionPrefix + "a":    `{"node":"` + huge + `"}`,
		checkpointPrefix + "a": `{"data":"` + huge + `"}`,
	} {
		r := Decode(Encoded{Key: key, Revision: "1", Value: value})
		if size := len(r.Encode().Value); r.unreadable == nil || size > maxValueLen {
			t.Errorf("%s has the error %v, and would be written with %d bytes", key, r.unreadable, size)
		}
	}
}
