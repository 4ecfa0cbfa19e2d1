package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/go-sql-driver/mysql"

	"highlander/internal/clusterurl"
	"highlander/internal/smallfile"
)

// tlsParams are the parameters for TLS. The driver has only tls=, and no way to name files.
type tlsParams struct {
	mode  string // a value of the driver's tls=
	files smallfile.TLS
}

// sslModes translates ssl-mode of the mysql client, which hosted services put into their URLs.
var sslModes = map[string]string{"DISABLED": "false", "PREFERRED": "preferred", "REQUIRED": "skip-verify", "VERIFY_IDENTITY": "true"}

func (p *tlsParams) params() []clusterurl.Param {
	return []clusterurl.Param{
		clusterurl.String("tls", &p.mode),
		{Name: "ssl-mode", Set: func(value string) error {
			if p.mode != "" {
				return errors.New("both tls and ssl-mode are given; one is allowed")
			}
			if p.mode = sslModes[strings.ToUpper(value)]; p.mode == "" {
				return fmt.Errorf("ssl-mode=%s: DISABLED, PREFERRED, REQUIRED and VERIFY_IDENTITY are allowed", value)
			}
			return nil
		}},
		clusterurl.String("ca-file", &p.files.CA),
		clusterurl.String("cert-file", &p.files.Cert),
		clusterurl.String("key-file", &p.files.Key),
	}
}

// apply configures TLS for the driver, which adds the name of the server.
func (p *tlsParams) apply(c *mysql.Config) error {
	if *p == (tlsParams{}) {
		return nil
	}
	parsed, err := mysql.ParseDSN("unix/?tls=" + cmp.Or(p.mode, "true"))
	if err != nil {
		return fmt.Errorf("tls=%s: true, false, skip-verify and preferred are allowed", p.mode)
	}
	c.TLS = parsed.TLS
	c.AllowFallbackToPlaintext = c.AllowFallbackToPlaintext || parsed.AllowFallbackToPlaintext

	switch {
	case p.files.CA != "" && (c.TLS == nil || c.TLS.InsecureSkipVerify):
		return errors.New("ca-file is given, but tls or ssl-mode turns verification off: leave one out")
	case p.files.Cert != "" && c.TLS == nil:
		return errors.New("cert-file is given, but tls or ssl-mode turns TLS off: leave one out")
	}
	return p.files.Apply(c.TLS)
}
