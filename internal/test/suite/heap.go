package suite

import "runtime"

// LiveHeap collects the garbage, and returns the size of the heap of the whole process in bytes.
func LiveHeap() int64 {
	runtime.GC()
	runtime.GC() // the first cycle only demotes the contents of each sync.Pool
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
