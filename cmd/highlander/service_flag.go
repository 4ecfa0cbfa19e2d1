package main

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/endpoint"
	"highlander/cmd/highlander/internal/httpserver"
)

// serviceFlag is --service. Without the flag, its methods add nothing.
type serviceFlag struct {
	name      string
	publisher *endpoint.Publisher // set by open; nil without the flag
}

func (f *serviceFlag) add(set *pflag.FlagSet) {
	set.StringVar(&f.name, "service", "", "make the Kubernetes Service `NAME`, which has no selector, reach only the holder's pod; needs POD_IP in the environment")
}

// open checks the name, the environment and the credentials. Its errors are usage errors.
func (f *serviceFlag) open(set *pflag.FlagSet, log *slog.Logger) (err error) {
	if !set.Changed("service") {
		return nil
	}
	if f.publisher, err = endpoint.New(f.name, log); err != nil {
		return cli.UsageErrorf("--service %q: %w", f.name, err)
	}
	return nil
}

// run keeps the Service up to date until ctx ends.
func (f *serviceFlag) run(ctx context.Context) {
	if f.publisher != nil {
		f.publisher.Run(ctx)
	}
}

// while calls work, during which the Service reaches this pod: see [endpoint.Publisher.While].
func (f *serviceFlag) while(ctx context.Context, work func(context.Context)) {
	if f.publisher == nil {
		work(ctx)
		return
	}
	f.publisher.While(ctx, work)
}

// probes makes readiness depend on the Service.
func (f *serviceFlag) probes(health http.Handler) http.Handler {
	if f.publisher == nil {
		return health
	}
	return httpserver.Require(health, "/readyz", f.publisher.Err)
}
