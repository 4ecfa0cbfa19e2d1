package servererr

// Note adds a [Cause] to a public struct, which embeds it under an unexported name. So it must not have
// exported fields or methods.
type Note struct{ cause Cause }

func (n *Note) note() *Note { return n }

type noted interface{ note() *Note }

// SetNote stores a cause in a struct that embeds a [Note].
func SetNote(owner noted, cause Cause) { owner.note().cause = cause }

// NoteOf returns the cause that [SetNote] has stored, or "".
func NoteOf(owner noted) Cause { return owner.note().cause }

// IsReachable reports whether c is one of the causes of a server that answers: slow, full or locked.
func (c Cause) IsReachable() bool { return c == Slow || c == Full || c == Locked }
