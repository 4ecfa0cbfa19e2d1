package cronhost

// findExposure finds nothing, because no crontab runs on Windows.
func findExposure(string) (_ exposure, found bool) { return exposure{}, false }
