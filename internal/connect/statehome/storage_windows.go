package statehome

import "os"

func userStateDir() string {
	dir, _ := os.UserCacheDir() // %LocalAppData%, which does not roam; "" without one
	return dir
}

func storageOf(string) Storage { return Local }
