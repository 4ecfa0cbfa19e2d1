package node

import (
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

func TestLongQueryInTheOutputOfACheckIsHidden(t *testing.T) {
	output, err := newCheckOutput()
	suite.Must(t, err)
	defer output.close()

	lastLine := output.capture()
	_, err = output.w.WriteString("connecting\nhttp://shop/?key=" + strings.Repeat("s3cret", 100) + ": refused\n")
	suite.Must(t, err)
	if got, want := lastLine(), "http://shop/?xxxxx: refused"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
