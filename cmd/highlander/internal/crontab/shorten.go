package crontab

import (
	"slices"
	"strings"

	"highlander/internal/cronline"
	"highlander/internal/safeerr"
)

// shortenCommands makes the [cronline.Source] of each job fit. The lines of a crontab often begin and
// end alike, so a long command first loses those words at its ends that other lines have, too.
func shortenCommands(jobs []Job) {
	shared := map[string]int{} // by word, the number of different commands that have it
	counted := map[string]bool{}
	for _, job := range jobs {
		if command := job.Source.Command; !counted[command] {
			counted[command] = true
			for _, word := range slices.Compact(slices.Sorted(strings.FieldsSeq(command))) {
				shared[word]++
			}
		}
	}

	for i := range jobs {
		source := &jobs[i].Source
		source.Command = shorten(source.Command, shared)
	}
}

func shorten(command string, shared map[string]int) string {
	var before, after string
	for len(before)+len(command)+len(after) > cronline.MaxCommandLen {
		start, end := strings.IndexByte(command, ' '), strings.LastIndexByte(command, ' ')
		if start < 0 {
			break
		}
		first, last := shared[command[:start]], shared[command[end+1:]]
		if max(first, last) == 1 {
			break
		}

		if first > last {
			before, command = "… ", command[start+1:]
		} else {
			command, after = command[:end], " …"
		}
	}
	return safeerr.Line(before+command+after, cronline.MaxCommandLen)
}
