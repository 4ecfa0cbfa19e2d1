package cronline

import (
	"bytes"
	"errors"
)

// The checkpoint of a crontab's name is Header, then PauseMark if the crontab is paused, and then four
// bytes for each job. Release 0.3 reads the mark as a job that it lacks, and drops it.
const (
	Header    = "crontab 1\n"
	PauseMark = "\x00\x00\x00\x00"
)

// The messages to the holder of a crontab's name. Repeating one does no harm.
const (
	PauseMessage  = "crontab pause"
	ResumeMessage = "crontab resume"
)

// ErrWholeCrontab is matched by the error for a trigger or a stop of the name of a crontab.
var ErrWholeCrontab = errors.New("it is the name of a crontab")

// IsCrontab reports whether a checkpoint is that of the name of a crontab.
func IsCrontab(checkpoint []byte) bool { return bytes.HasPrefix(checkpoint, []byte(Header)) }

// IsPaused reports whether a checkpoint is that of the name of a crontab that is paused as a whole.
func IsPaused(checkpoint []byte) bool { return bytes.HasPrefix(checkpoint, []byte(Header+PauseMark)) }
