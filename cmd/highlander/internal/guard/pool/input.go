package pool

import (
	"fmt"
	"os"
	"sync"
)

// inputPipe feeds a text to the standard input of one run. Unlike a command line, a pipe cannot be
// read by the other users of the host. The zero value stands for a run without input.
type inputPipe struct {
	reader, writer *os.File
	writing        sync.WaitGroup // the text may not fit into the pipe
}

func openInput(text string) (*inputPipe, error) {
	in := new(inputPipe)
	if text == "" {
		return in, nil
	}

	var err error
	if in.reader, in.writer, err = os.Pipe(); err != nil {
		return nil, fmt.Errorf("open a pipe for the command's input: %w", err)
	}
	in.writing.Go(func() {
		_, _ = in.writer.WriteString(text) // a command need not read its input
		_ = in.writer.Close()
	})
	return in, nil
}

// close drops what the command has not read. Call it when the run has ended.
func (in *inputPipe) close() {
	_ = in.reader.Close() // Close is safe on a nil file
	_ = in.writer.Close()
	in.writing.Wait()
}
