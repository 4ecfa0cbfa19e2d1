//go:build unix && !linux

package target

func fileSystemOf(string) storage { return local }
