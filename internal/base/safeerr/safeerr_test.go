package safeerr_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"testing"

	"highlander/internal/base/safeerr"
)

func TestSoundErrorsAreKept(t *testing.T) {
	for _, err := range []error{nil, io.EOF, fmt.Errorf("read: %w", io.EOF), errors.Join(io.EOF, fs.ErrClosed)} {
		if got := safeerr.Of(err); got != err {
			t.Errorf("%#v was replaced by %#v", err, got)
		}
	}
}

// lazyError has methods that use a pointer, which may be nil.
type lazyError struct{ code *int }

func (lazyError) Error() string   { return "lazy" }
func (e lazyError) Is(error) bool { return *e.code == 0 }

func TestSubstituteKeepsTheTextAndTheSoundErrors(t *testing.T) {
	var pointer *fs.PathError
	for _, test := range []struct {
		err    error
		text   string
		hasEOF bool
	}{
		{pointer, "a nil *fs.PathError was returned as an error", false},
		{fmt.Errorf("%w, then %w", io.EOF, pointer), "EOF, then <nil>", true},
		{errors.Join(io.EOF, pointer), "a *errors.joinError whose Error method panics: EOF: a nil *fs.PathError was returned as an error", true},
		{&fs.PathError{Op: "open"}, "a *fs.PathError whose Error method panics", false},
		{lazyError{}, "lazy", false},
	} {
		got := safeerr.Of(test.err)
		if got.Error() != test.text || errors.Is(got, io.EOF) != test.hasEOF || errors.As(got, &pointer) {
			t.Errorf("got %q, want %q; it matches io.EOF: %v", got, test.text, errors.Is(got, io.EOF))
		}
	}
}
