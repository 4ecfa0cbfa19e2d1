package gossip

import (
	"context"
	"io"

	"highlander/internal/connect/driver"
)

func init() { driver.Register(driver.Gossip, urlDriver{}) }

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
