// Package safeerr makes users' errors and output safe to inspect, to show and to store. It hides
// passwords, and shortens text for the records of a cluster, which are small and must be valid UTF-8.
package safeerr

import (
	"errors"
	"fmt"
	"reflect"
)

// Of returns err, unless err is or wraps a nil pointer or an error whose methods panic. It then
// returns a substitute with the same text, which still wraps the sound errors that err wraps.
//
// Call it where an error enters from users' code. Otherwise errors.Is or Error may panic later, in
// a goroutine that does not recover.
func Of(err error) error {
	safe, _ := repair(err)
	return safe
}

func repair(err error) (safe error, replaced bool) {
	if err == nil {
		return nil, false
	}
	if v := reflect.ValueOf(err); v.Kind() == reflect.Pointer && v.IsNil() {
		return fmt.Errorf("a nil %T was returned as an error", err), true
	}

	wrapped, ok := probe(err)
	var sound []error
	for _, inner := range wrapped {
		if inner, innerReplaced := repair(inner); inner != nil {
			sound = append(sound, inner)
			ok = ok && !innerReplaced
		}
	}
	if ok {
		return err, false
	}
	return &substitute{text: describe(err, sound), wrapped: sound}, true
}

var errProbe = errors.New("probe")

// probe calls the methods of err that packages errors and fmt call. It returns the errors that err
// wraps, and whether no method has panicked.
func probe(err error) (wrapped []error, ok bool) {
	defer func() { _ = recover() }()

	switch err := err.(type) {
	case interface{ Unwrap() error }:
		wrapped = []error{err.Unwrap()}
	case interface{ Unwrap() []error }:
		wrapped = err.Unwrap()
	}
	if err, has := err.(interface{ Is(error) bool }); has {
		err.Is(errProbe)
	}
	if err, has := err.(interface{ As(any) bool }); has {
		err.As(new(*substitute))
	}
	_ = err.Error()
	return wrapped, true
}

// describe returns the text of err. If Error panics, it returns the type of err and what it wraps.
func describe(err error, wrapped []error) (text string) {
	defer func() {
		if recover() != nil {
			text = fmt.Sprintf("a %T whose Error method panics", err)
			for _, inner := range wrapped {
				text += ": " + inner.Error()
			}
		}
	}()
	return err.Error()
}

type substitute struct {
	text    string
	wrapped []error
}

func (e *substitute) Error() string   { return e.text }
func (e *substitute) Unwrap() []error { return e.wrapped }
