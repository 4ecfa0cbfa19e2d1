package cronline

import (
	"bytes"
	"errors"
)

// The checkpoint of a crontab's name consists of Header, PauseMark if the crontab is paused, and a
// four-byte hash of each job's id. PauseMark has the size of such a hash, so release 0.3 takes it
// for an unknown job, and drops it at its next save.
const (
	Header    = "crontab 1\n"
	PauseMark = "\x00\x00\x00\x00"
)

// The messages with which a client asks the holder of a crontab's name to pause or resume all jobs.
// A repeated message has no further effect.
const (
	PauseMessage  = "crontab pause"
	ResumeMessage = "crontab resume"
)

// ErrWholeCrontab is matched by the error of a trigger or stop that is given the name of a crontab
// instead of the id of a job.
var ErrWholeCrontab = errors.New("it is the name of a crontab")

// IsCrontab reports whether a checkpoint belongs to the name of a crontab.
func IsCrontab(checkpoint []byte) bool { return bytes.HasPrefix(checkpoint, []byte(Header)) }

// IsPaused reports whether a checkpoint belongs to the name of a crontab that is paused as a whole.
func IsPaused(checkpoint []byte) bool { return bytes.HasPrefix(checkpoint, []byte(Header+PauseMark)) }
