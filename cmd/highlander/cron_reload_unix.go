//go:build unix

package main

import (
	"os"
	"os/signal"
	"syscall"
)

// notifyOfReloads relays the signal that reloads a crontab.
func notifyOfReloads(c chan<- os.Signal) { signal.Notify(c, syscall.SIGUSR2) }
