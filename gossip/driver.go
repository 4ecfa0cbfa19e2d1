package gossip

import (
	"context"
	"io"

	"highlander/internal/connect/driver"
	"highlander/internal/hooks"
)

func init() {
	driver.Register(driver.Gossip, urlDriver{})
	hooks.CheckGossipJobs = func(cfg any) error { return cfg.(Config).checkJobs() }
}

type urlDriver struct{}

// Open joins the cluster of a URL.
func (urlDriver) Open(ctx context.Context, url string) (io.Closer, error) {
	cfg, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	cluster, err := Join(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return cluster, nil
}
