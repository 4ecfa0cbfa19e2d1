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

// PostgreSQL refuses a text with invalid UTF-8, which would block the id.
func TestInvalidUTF8IsReadButNeverWritten(t *testing.T) {
	r := Decode(Encoded{Key: idPrefix + "a", Revision: "1", Value: "{\"token\":1,\"meta\":\"<\xff>\",\"new\xff\":[\"\xff\"]}"})
	value := r.Encode().Value
	if r.unreadable != nil || !strings.Contains(value, "\"meta\":\"<\ufffd>\"") || !strings.HasSuffix(value, ",\"new\ufffd\":[\"\ufffd\"]}") {
		t.Errorf("the record has the error %v, and is written as %q", r.unreadable, value)
	}
}
