package manual_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

var (
	codeSpan     = regexp.MustCompile("`[^`]*`")
	link         = regexp.MustCompile(`\]\(([^)]*)\)`)
	heading      = regexp.MustCompile(`^#+ (.*)`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN _-]`)
	pageFromRoot = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
)

// checkout reads files by their paths from the root.
type checkout struct {
	t *testing.T
	fs.FS
}

func openCheckout(t *testing.T) checkout { return checkout{t, os.DirFS(manual.Root(t))} }

// files returns the paths that have one of the suffixes, apart from build output and test data.
func (c checkout) files(suffixes ...string) (names []string) {
	suite.Must(c.t, fs.WalkDir(c, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "dist", "testdata"}, entry.Name()):
			return fs.SkipDir
		case slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) }):
			names = append(names, name)
		}
		return nil
	}))
	return names
}

func (c checkout) read(name string) string {
	text, err := fs.ReadFile(c, name)
	suite.Must(c.t, err)
	return string(text)
}

// links returns the targets of a page's links within the checkout, as paths from the root.
func (c checkout) links(page string) (targets []string) {
	prose, _ := manual.Split(c.read(page))
	for _, line := range prose {
		for _, match := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(line, ""), -1) {
			switch target := match[1]; {
			case strings.Contains(target, "://"): // tests use no network
			case strings.HasPrefix(target, "#"):
				targets = append(targets, page+target)
			default:
				targets = append(targets, path.Join(path.Dir(page), target))
			}
		}
	}
	return targets
}

// anchors returns the anchors that GitHub derives from the headings of a page.
func (c checkout) anchors(page string) (anchors []string) {
	prose, _ := manual.Split(c.read(page))
	for _, line := range prose {
		if match := heading.FindStringSubmatch(line); match != nil {
			title := notInAnchor.ReplaceAllString(link.ReplaceAllString(match[1], ""), "")
			anchors = append(anchors, strings.ReplaceAll(strings.ToLower(title), " ", "-"))
		}
	}
	return anchors
}

// resolve returns an error unless the file of a target exists, and has its anchor.
func (c checkout) resolve(target string) error {
	name, anchor, hasAnchor := strings.Cut(target, "#")
	if _, err := fs.Stat(c, name); err != nil {
		return err
	}
	if hasAnchor && !slices.Contains(c.anchors(name), anchor) {
		return fmt.Errorf("%s has no heading #%s", name, anchor)
	}
	return nil
}

func TestNoLinkIsBroken(t *testing.T) {
	c := openCheckout(t)
	for _, page := range c.files(".md") {
		for _, target := range c.links(page) {
			if err := c.resolve(target); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
	}
}

// Comments, help texts and errors name pages too.
func TestPagesThatTheSourceNamesExist(t *testing.T) {
	c := openCheckout(t)
	for _, file := range c.files(".go", ".sh", ".yaml", ".env", ".service", "Dockerfile", "Makefile") {
		for _, target := range pageFromRoot.FindAllString(c.read(file), -1) {
			if err := c.resolve(target); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}

func TestEachPageIsInAnIndex(t *testing.T) {
	c := openCheckout(t)
	listed := slices.Concat(c.links("README.md"), c.links("docs/README.md"), c.links("docs/design/README.md"))
	for _, page := range c.files(".md") {
		if strings.HasPrefix(page, "docs/") && !slices.Contains(listed, page) {
			t.Errorf("neither docs/README.md nor docs/design/README.md lists %s", page)
		}
	}
}
