package statedir

// syncDir does nothing: Windows cannot sync a directory, so a power failure may undo the last rename.
func syncDir(string) error { return nil }
