package fleet

// Windows has no signal that freezes a process.

func (*Node) freeze() {}
func (*Node) wake()   {}

func (*Node) useOwnProcessGroup() {}
