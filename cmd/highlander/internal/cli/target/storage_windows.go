package target

func storageOf(string) storage { return unusable } // cron does not run on Windows
