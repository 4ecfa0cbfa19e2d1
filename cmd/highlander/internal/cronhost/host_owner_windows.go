package cronhost

import "os"

// checkWriters refuses nothing, because no crontab runs on Windows.
func checkWriters(*os.File) error { return nil }
