// Command demo is "highlander demo" for a first look at a checkout. It needs only the root module, so it compiles
// in a fraction of the time that the whole command takes.
package main

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"

	"highlander/internal/demo"
	"highlander/internal/fleet"
)

func main() {
	fleet.Main(nil, nil)

	onPage := flag.Bool("ui", false, "serve an interactive page until Ctrl-C")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: go run ./cmd/demo [--ui]\n\nThe demo stops, kills and cuts off three local nodes, and shows where their child runs.")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "demo: unknown argument %q; only --ui is allowed\n", flag.Arg(0))
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := play(ctx, *onPage); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func play(ctx context.Context, onPage bool) error {
	if !onPage {
		return demo.Play(ctx, os.Stdout)
	}

	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	return demo.PlayOnPage(ctx, ln, nil, os.Stdout)
}
