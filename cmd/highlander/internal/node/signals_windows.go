package node

import "os"

// reloadSignal is nil: Windows has no SIGUSR2.
var reloadSignal os.Signal
