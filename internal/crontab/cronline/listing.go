package cronline

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A set, whose jobs a program lists, is stored and addressed like a named crontab: its checkpoint begins with Header
// and its [Pause], and its jobs name it in Origin.Crontab. In place of the hashes of the jobs, the checkpoint has
// setMark and a [Listing]. Their length is no multiple of a hash's, so no release serves a crontab under a set's id.
const (
	setMark = '*'
	wordLen = 8

	// MaxListReplies is how many replies a Listing keeps. A client whose reply is displaced asks again.
	MaxListReplies = 32
)

// Listing describes the last list of a set that is in force: every job that is new in it has saved its state.
type Listing struct {
	At      time.Time   // when the holder asked for that list; zero before the first
	Replies []ListReply // the newest first
}

// RefreshKey identifies one request to list the jobs again. It is chosen at random.
type RefreshKey uint32

// ListReply says that the jobs were listed after a request had arrived, or that this has failed.
type ListReply struct {
	Key    RefreshKey
	Failed bool
}

const refreshPrefix = "set refresh "

// Message returns the message that asks the set's holder to list the jobs. A repeated message has no further effect.
func (k RefreshKey) Message() string { return refreshPrefix + strconv.FormatUint(uint64(k), 10) }

// ParseRefresh is the inverse of [RefreshKey.Message].
func ParseRefresh(message string) (_ RefreshKey, ok bool) {
	number, ok := strings.CutPrefix(message, refreshPrefix)
	key, err := strconv.ParseUint(number, 10, 32)
	return RefreshKey(key), ok && err == nil
}

// ReplyTo returns the reply to a request, if l has it.
func (l Listing) ReplyTo(key RefreshKey) (_ ListReply, found bool) {
	if i := slices.IndexFunc(l.Replies, func(r ListReply) bool { return r.Key == key }); i >= 0 {
		return l.Replies[i], true
	}
	return ListReply{}, false
}

// Checkpoint returns the checkpoint of a set.
func (l Listing) Checkpoint(pause Pause) []byte {
	data := append(pause.AppendTo([]byte(Header)), setMark)
	data = binary.BigEndian.AppendUint64(data, uint64(l.At.UnixMilli()))
	for _, r := range l.Replies {
		word := uint64(r.Key)
		if r.Failed {
			word |= 1 << 32
		}
		data = binary.BigEndian.AppendUint64(data, word)
	}
	return data
}

// IsSet reports whether a checkpoint is a set's own. [IsCrontab] is then true as well.
func IsSet(checkpoint []byte) bool {
	_, rest := CutPause(checkpoint)
	return IsCrontab(checkpoint) && len(rest) > wordLen && len(rest)%wordLen == 1 && rest[0] == setMark
}

// ListingOf returns the Listing in a set's checkpoint, and the zero Listing for any other checkpoint.
func ListingOf(checkpoint []byte) (l Listing) {
	if !IsSet(checkpoint) {
		return l
	}
	_, rest := CutPause(checkpoint)
	l.At = time.UnixMilli(int64(binary.BigEndian.Uint64(rest[1:])))
	for bytes := range slices.Chunk(rest[1+wordLen:], wordLen) {
		word := binary.BigEndian.Uint64(bytes)
		l.Replies = append(l.Replies, ListReply{Key: RefreshKey(word), Failed: word>>32 != 0})
	}
	return l
}
