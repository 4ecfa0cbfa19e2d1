package etcd

import (
	"errors"
	"regexp"
	"strings"
)

// The schemes of endpoints.
const (
	plain  = "http://"
	secure = "https://"
)

var (
	// hostScheme matches the schemes before a host: at the start of a URL or after a comma.
	hostScheme = regexp.MustCompile(`(^|/?, *)((?:(?:etcds?|https?)://)+)`)

	// pathBetweenHosts matches a list of URLs in which one before the last has a path.
	pathBetweenHosts = regexp.MustCompile(`[^:/]/[^,/][^,]*, *(?:etcds?|https?)://`)
)

// cutSchemes rewrites a URL such as etcd://https://a,https://b or etcds://a,b as etcd://a,b.
// It returns the scheme that the URL asks for: plain, secure, or "" for neither.
func cutSchemes(url string) (rest, scheme string, err error) {
	if !strings.HasPrefix(url, "etcd://") && !strings.HasPrefix(url, "etcds://") {
		return url, "", nil // the caller refuses it
	}
	hosts, _, _ := strings.Cut(url, "?")
	if pathBetweenHosts.MatchString(hosts) {
		return "", "", errors.New("a path is allowed only after the last host: etcd://HOST:PORT,HOST:PORT/PREFIX")
	}

	schemes := strings.Join(hostScheme.FindAllString(hosts, -1), "")
	isPlain := strings.Contains(schemes, plain)
	isSecure := strings.Contains(schemes, secure) || strings.Contains(schemes, "etcds://")
	switch {
	case isPlain && isSecure:
		return "", "", errors.New("http:// is not allowed together with https:// or etcds://: all hosts must use TLS, or none")
	case isPlain:
		scheme = plain
	case isSecure:
		scheme = secure
	}
	return "etcd://" + hostScheme.ReplaceAllString(hosts, ",")[1:] + url[len(hosts):], scheme, nil
}
