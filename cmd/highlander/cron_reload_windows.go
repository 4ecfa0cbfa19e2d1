package main

import "os"

// notifyOfReloads does nothing: Windows has no SIGUSR2.
func notifyOfReloads(chan<- os.Signal) {}
