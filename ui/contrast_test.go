package ui_test

import (
	"encoding/hex"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// minContrast is the ratio that WCAG 2 requires of ordinary text at level AA.
const minContrast = 4.5

// colour holds red, green and blue in sRGB, each from 0 to 1.
type colour [3]float64

// over returns the result of painting c with an opacity over a background.
func (c colour) over(background colour, opacity float64) (mixed colour) {
	for i := range c {
		mixed[i] = opacity*c[i] + (1-opacity)*background[i]
	}
	return mixed
}

func (c colour) weightedSum() float64 { return 0.2126*c[0] + 0.7152*c[1] + 0.0722*c[2] }

// grayscale applies the CSS filter grayscale(1).
func (c colour) grayscale() colour {
	grey := c.weightedSum()
	return colour{grey, grey, grey}
}

func (c colour) luminance() float64 {
	for i, v := range c {
		if v <= 0.04045 {
			c[i] = v / 12.92
		} else {
			c[i] = math.Pow((v+0.055)/1.055, 2.4)
		}
	}
	return c.weightedSum()
}

func contrast(a, b colour) float64 {
	x, y := a.luminance()+0.05, b.luminance()+0.05
	return max(x, y) / min(x, y)
}

// styleSheet reads the page's colours for one theme.
type styleSheet struct {
	t     *testing.T
	text  string
	theme int // the index of the argument of light-dark()
}

// find returns the submatches of a pattern, which the style sheet must match.
func (s styleSheet) find(pattern string) []string {
	s.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(s.text)
	if match == nil {
		s.t.Fatalf("the style sheet does not match %s", pattern)
	}
	return match[1:]
}

func (s styleSheet) number(text string) float64 {
	n, err := strconv.ParseFloat(text, 64)
	suite.Must(s.t, err)
	return n
}

func (s styleSheet) variable(name string) colour {
	rgb, err := hex.DecodeString(s.find(name + `: light-dark\(#(\w{6}), #(\w{6})\)`)[s.theme])
	suite.Must(s.t, err)
	return colour{float64(rgb[0]) / 255, float64(rgb[1]) / 255, float64(rgb[2]) / 255}
}

// rule returns a pattern for the beginning of a selector's rule, up to any of its declarations.
func rule(selector string) string { return `(?m)^` + regexp.QuoteMeta(selector) + `[ ,][^}]*?` }

// tinted returns a background as it appears under the translucent grey of a selector's rule.
func (s styleSheet) tinted(selector string, background colour) colour {
	percent := s.find(rule(selector) + `background: color-mix\(in srgb, (?:var\(--soft\)|currentColor) (\d+)%, transparent\)`)[0]
	return s.variable("--soft").over(background, s.number(percent)/100)
}

// backgroundsOfGreyText returns every background on which the page has text in the colour --soft.
func (s styleSheet) backgroundsOfGreyText() map[string]colour {
	card := s.variable("--card")
	highlighted := s.tinted(".row > .head:hover", card)
	return map[string]colour{
		"the page":                      s.variable("--back"),
		"a card":                        card,
		"a highlighted row":             highlighted,
		"a badge in a card":             s.tinted(".badge", card),
		"a badge in a highlighted row":  s.tinted(".badge", highlighted),
		"a result in a card":            s.tinted(".result", card),
		"a result in a highlighted row": s.tinted(".result", highlighted),
	}
}

// stale returns a colour as it appears while the page shows its last known state.
func (s styleSheet) stale(c colour) colour {
	opacity := 1.0
	if _, value, found := strings.Cut(s.find(rule(".stale main") + `filter: grayscale\(1\);([^}]*)`)[0], "opacity: "); found {
		value, _, _ = strings.Cut(value, ";")
		opacity = s.number(value)
	}
	return c.grayscale().over(s.variable("--back"), opacity)
}

func TestGreyTextHasEnoughContrast(t *testing.T) {
	text, err := os.ReadFile("static/style.css")
	suite.Must(t, err)
	for theme, name := range []string{"light", "dark"} {
		t.Run(name, func(t *testing.T) {
			sheet := styleSheet{t: t, text: string(text), theme: theme}
			grey := sheet.variable("--soft")
			for place, background := range sheet.backgroundsOfGreyText() {
				if ratio := contrast(grey, background); ratio < minContrast {
					t.Errorf("on %s, the contrast is %.2f, want at least %v", place, ratio, minContrast)
				}
				if ratio := contrast(sheet.stale(grey), sheet.stale(background)); ratio < minContrast {
					t.Errorf("on %s, the contrast of a stale state is %.2f, want at least %v", place, ratio, minContrast)
				}
			}

			// Without this rule, the browser chooses the grey of the search field's placeholder.
			sheet.find(rule("input::placeholder") + `color: var\(--soft\); opacity: 1;`)
		})
	}
}
