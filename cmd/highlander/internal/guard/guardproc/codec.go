//go:build unix

package guardproc

import (
	"cmp"
	"io"
	"slices"
)

// Append encodes m as it is sent between highlander and the guard, and appends the result to data.
func Append(data []byte, m Message) []byte {
	c := codec{data: data}
	m.fields(&c)
	return c.data
}

// Receiver decodes messages from a byte stream. It does not allocate for a MsgDeadline, because that
// message arrives up to ten times a second for each run.
type Receiver struct {
	buffer []byte // the start of a message that is not complete yet
}

// Receive calls read once, and then calls take for each message that has arrived completely. If read
// returns no data, Receive returns its error, or [io.EOF] if that error is nil.
func (r *Receiver) Receive(read func([]byte) (int, error), take func(Message)) error {
	r.buffer = slices.Grow(r.buffer, max(4096, len(r.buffer)))
	n, err := read(r.buffer[len(r.buffer):cap(r.buffer)])
	if n <= 0 {
		return cmp.Or(err, io.EOF)
	}

	rest := r.buffer[:len(r.buffer)+n]
	for len(rest) > 0 {
		var m Message
		c := codec{decodes: true, data: rest}
		if m.fields(&c); c.short {
			break
		}
		take(m)
		rest = c.data
	}
	r.buffer = append(r.buffer[:0], rest...)
	return nil
}

// codec encodes or decodes values. A number is eight bytes in little-endian order. A string or a list
// is its length, followed by its elements. The standard library's encodings are not used, because they
// import reflect, which this package must avoid: see the package comment.
type codec struct {
	data    []byte // when encoding, the output so far; when decoding, the remaining input
	decodes bool
	short   bool // the input ended in the middle of the message
}

const numberSize = 8

// take removes the first n bytes from c.data and returns them. If there are fewer, it sets c.short and
// returns nil.
func (c *codec) take(n int) []byte {
	if n < 0 || n > len(c.data) {
		c.data, c.short = nil, true
		return nil
	}
	taken := c.data[:n]
	c.data = c.data[n:]
	return taken
}

func number[T ~int | ~int64 | ~uint8 | ~uint32 | ~uintptr](c *codec, v *T) {
	if !c.decodes {
		for i := range numberSize {
			c.data = append(c.data, byte(uint64(*v)>>(8*i)))
		}
		return
	}

	var n uint64
	for i, b := range c.take(numberSize) {
		n |= uint64(b) << (8 * i)
	}
	*v = T(n)
}

func flag(c *codec, v *bool) {
	n := 0
	if *v {
		n = 1
	}
	if number(c, &n); c.decodes {
		*v = n != 0
	}
}

func text[T ~string](c *codec, v *T) {
	length := len(*v)
	if number(c, &length); c.decodes {
		*v = T(c.take(length))
	} else {
		c.data = append(c.data, *v...)
	}
}

func list[T any](c *codec, v *[]T, element func(*T)) {
	length := len(*v)
	number(c, &length)
	for i := 0; i < length && !c.short; i++ {
		if c.decodes {
			*v = append(*v, *new(T))
		}
		element(&(*v)[i])
	}
}
