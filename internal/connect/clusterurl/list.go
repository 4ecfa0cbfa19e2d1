package clusterurl

import (
	"errors"
	"regexp"
	"strings"
)

var (
	nextInList   = regexp.MustCompile(`/?, *([a-z+]+://)`)
	schemeAtUser = regexp.MustCompile(`^[^:]*://(?:[^/?#]*@)?`)
)

// JoinList turns a list of URLs, as other clients take it, into one URL with several hosts:
// "nats://a,nats://b/jobs" becomes "nats://a,b/jobs". Anything else is returned as Clean returns it.
func JoinList(raw string) (string, error) {
	raw, err := Clean(raw)
	if err != nil {
		return "", err
	}
	if strings.Contains(raw, "\x00") {
		return "", errors.New("a zero byte is not allowed")
	}
	list, query, hasQuery := strings.Cut(raw, "?")
	urls := strings.Split(nextInList.ReplaceAllString(list, "\x00$1"), "\x00")
	first := schemeAtUser.FindString(urls[0])
	scheme, _, _ := strings.Cut(first, "://")

	joined := urls[0]
	for _, url := range urls[1:] {
		start := schemeAtUser.FindString(url)
		if start != first && start != scheme+"://" {
			return "", errors.New("the URLs of a list must have the same scheme, user and password")
		}
		if strings.Contains(joined[len(first):], "/") {
			return "", errors.New("only the last URL of a list may have a path")
		}
		joined += "," + url[len(start):]
	}
	if hasQuery {
		joined += "?" + query
	}
	if nextInList.MatchString(query) {
		return "", errors.New("only the last URL of a list may have parameters")
	}
	return joined, nil
}
