//go:build unix && !linux

package statehome

func fileSystemOf(string) Storage { return Local }
