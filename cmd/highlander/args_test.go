package main

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestEachFlagWithACommandOrURLIsHiddenFromPS(t *testing.T) {
	for _, cmd := range inReadingOrder(newRootCommand()) {
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			kind, _ := pflag.UnquoteUsage(flag)
			if isHidden := secretFlags["--"+flag.Name] != nil; isHidden != (kind == "COMMAND" || kind == "URL") {
				t.Errorf("%s --%s %s: hidden is %v", cmd.CommandPath(), flag.Name, kind, isHidden)
			}
		})
	}
}
