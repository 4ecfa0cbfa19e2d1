package clusterurl_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/connect/clusterurl"
)

// set is what was set, in that order.
type set []string

// params are two, the second of which may only be small.
func (s *set) params() []clusterurl.Param {
	note := func(name string) func(string) error {
		return func(value string) error {
			if name == "size" && value != "small" {
				return fmt.Errorf("size=%s: small is allowed", value)
			}
			*s = append(*s, name+"="+value)
			return nil
		}
	}
	return []clusterurl.Param{{Name: "where", Set: note("where")}, {Name: "size", Set: note("size")}}
}

func TestParametersAreSetInTheOrderOfTheDocumentation(t *testing.T) {
	for query, want := range map[string]set{
		"":                         nil,
		"where=a%20b":              {"where=a b"},
		"size=small&where=there":   {"where=there", "size=small"},
		"where=%23%26&size=small&": {"where=#&", "size=small"},
	} {
		var got set
		if err := parse(query, got.params()); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: set %q, %v; want %q", query, got, err, want)
		}
	}
}

func TestBadParametersAreRefusedInOneLine(t *testing.T) {
	for query, want := range map[string]string{
		"colour=red":               `unknown parameter "colour"; allowed are where, size`,
		"taste=sour&colour=red":    `unknown parameter "colour"; allowed are where, size`,
		"Where=there":              `unknown parameter "Where"; allowed are where, size`,
		"colour=red&size=large":    `size=large: small is allowed`,
		"where=":                   `parameter "where" has no value; leave it out or give one`,
		"where":                    `parameter "where" has no value; leave it out or give one`,
		"where=a&where=b":          `parameter "where" is given 2 times; once is allowed`,
		"where=&where=":            `parameter "where" is given 2 times; once is allowed`,
		"size=large":               `size=large: small is allowed`,
		"where=%zz":                `parameters: invalid URL escape "%zz"`,
		"where=a;size=small":       `parameter "where": size= has become part of it; write '?' before the first parameter and '&' before each other one`,
		"a%0ab=c":                  `unknown parameter "a\nb"; allowed are where, size`,
		"size=small&where=a&=none": `unknown parameter ""; allowed are where, size`,
	} {
		var got set
		if err := parse(query, got.params()); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", query, err, want)
		}
	}
}

func TestTextAndTimes(t *testing.T) {
	var name string
	var ttl time.Duration
	params := []clusterurl.Param{
		clusterurl.String("name", &name),
		clusterurl.TTL(&ttl),
	}
	if err := parse("ttl=1500ms&name=a", params); err != nil {
		t.Fatal(err)
	}
	if name != "a" || ttl != 1500*time.Millisecond {
		t.Errorf("set name %q and ttl %v", name, ttl)
	}
	for _, value := range []string{"15", "soon", "0s"} {
		err := parse("ttl="+value, params)
		if want := "ttl=" + value + ": 1s to 10m are allowed, such as 12s"; err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
	if ttl != 1500*time.Millisecond {
		t.Errorf("what was refused was set: %v", ttl)
	}
}

func TestParametersOfOthersAreLeft(t *testing.T) {
	var got set
	u := &url.URL{RawQuery: "theirs=&size=small&theirs=b%20c+d"}
	if err := clusterurl.TakeParams(u, got.params()...); err != nil {
		t.Fatal(err)
	}
	if want := (set{"size=small"}); !slices.Equal(got, want) {
		t.Errorf("set %q, want %q", got, want)
	}
	if want := "theirs=&theirs=b%20c+d"; u.RawQuery != want {
		t.Errorf("left %s, want %s", u.RawQuery, want)
	}
}

func TestAnErrorDoesNotShowTheURL(t *testing.T) {
	for raw, want := range map[string]string{
		"x://me:secret@%zz":   `invalid URL escape "%zz"`,
		"x://me:secret@a:b:c": `invalid port ":c" after host`,
		"x://me:secret@a#b":   `'#' is not allowed (in a value it is written %23)`,
		"x://me:secret@a?b=#": `'#' is not allowed (in a value it is written %23)`,
		"x://me:secret/1@a":   "'@' is not allowed after the host; in a user or a password '/', '?', '#' and '@' are written %2F, %3F, %23 and %40",
		"x://me:1/secret@a":   "'@' is not allowed after the host; in a user or a password '/', '?', '#' and '@' are written %2F, %3F, %23 and %40",
		"x://me:secret?1@a":   "'@' is not allowed after the host; in a user or a password '/', '?', '#' and '@' are written %2F, %3F, %23 and %40",
		"x://me:secret#1@a":   "'@' is not allowed after the host; in a user or a password '/', '?', '#' and '@' are written %2F, %3F, %23 and %40",
	} {
		_, err := clusterurl.Parse(raw)
		if err == nil || err.Error() != want || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want %s", raw, err, want)
		}
	}
}

func TestOnlyThePartsOfTheFormAreAllowed(t *testing.T) {
	const bare, full = "x://HOST", "x://USER@HOST:PORT,HOST:PORT/PATH"
	for _, test := range []struct{ form, raw, want string }{
		{bare, "x://", ""},
		{bare, "x://a/", ""},
		{bare, "x:a", "x://HOST is allowed"},
		{bare, "y://a", "x://HOST is allowed"},
		{bare, "x://me@a", "x://HOST is allowed"},
		{bare, "x://a/b", "x://HOST is allowed"},
		{full, "x://me@a/b", ""},
	} {
		if _, err := clusterurl.ParseAs(test.form, test.raw); (err == nil) != (test.want == "") || err != nil && err.Error() != test.want {
			t.Errorf("%s as %s: %v, want %q", test.raw, test.form, err, test.want)
		}
	}
}

func TestSeveralHosts(t *testing.T) {
	const form = "x://USER@HOST:PORT,HOST:PORT/PATH"
	u, hosts, err := clusterurl.ParseHosts(form, "x://me@a, b:2 ,[::1],[::1]:3/path?", "1")
	if want := []string{"a:1", "b:2", "[::1]:1", "[::1]:3"}; err != nil || u.User.Username() != "me" || u.Path != "/path" || !slices.Equal(hosts, want) {
		t.Errorf("%v, hosts %q, %v", u, hosts, err)
	}
	for raw, want := range map[string]string{
		"x:a":              form + " is allowed",
		"x:/a":             form + " is allowed",
		"x:///a":           form + " is allowed",
		"x://a,,b":         `host "": `,
		"x://a,x://b":      `host "x:": `,
		"x://a:b":          `host "a:b": `,
		"x://::1":          `host "::1": `,
		"x://a b":          `host "a b": `,
		"x://me:secret/@a": "'@' is not allowed after the host",
	} {
		if _, _, err := clusterurl.ParseHosts(form, raw, "1"); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", raw, err, want)
		}
	}
}

func TestAURLIsParsed(t *testing.T) {
	u, err := clusterurl.Parse("x://host:1/path?a=%23")
	if err != nil {
		t.Fatal(err)
	}
	if u.Scheme != "x" || u.Host != "host:1" || u.Path != "/path" || u.RawQuery != "a=%23" {
		t.Errorf("it was taken for %#v", u)
	}
}

// parse parses a URL with a query.
func parse(query string, params []clusterurl.Param) error {
	_, err := clusterurl.ParseAs("test://HOST", "test://host?"+query, params...)
	return err
}
