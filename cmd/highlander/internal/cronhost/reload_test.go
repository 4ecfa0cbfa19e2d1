package cronhost

import "testing"

// contentOf returns the content that has pairs of a name and a text. A single file has no name.
func contentOf(pairs ...string) (c Content) {
	for i := 0; i < len(pairs); i += 2 {
		c.parts = append(c.parts, part{pairs[i], []byte(pairs[i+1])})
	}
	return c
}

func TestCrontabThatLooksHalfWrittenGetsMoreTime(t *testing.T) {
	const a, b = "@daily ./a\n", "@daily ./b\n"
	for name, c := range map[string]struct {
		active, changed Content
		settled         bool
	}{
		"an edit":                    {contentOf("", a), contentOf("", b), true},
		"a line less in a file":      {contentOf("", a+b), contentOf("", b), true},
		"never a final line break":   {contentOf("", "@daily ./a"), contentOf("", "@daily ./b"), true},
		"a cut line":                 {contentOf("", "@daily rm -r /srv/tmp\n"), contentOf("", "@daily rm -r /srv"), false},
		"an emptied file":            {contentOf("", "@daily ./a"), contentOf("", ""), false},
		"a new file":                 {contentOf("a", a), contentOf("a", a, "b", b), true},
		"a renamed file":             {contentOf("a", a), contentOf("b", a), true},
		"a moved line":               {contentOf("a", a+b), contentOf("a", a, "b", b), true},
		"a cut line in a new file":   {contentOf("a", a), contentOf("a", a, "b", "@daily rm -r /srv"), false},
		"a line less in a directory": {contentOf("a", a+b), contentOf("a", a), false},
		"an emptied directory":       {contentOf("a", a), contentOf(), false},
	} {
		r := NewReloader(new(File), c.active, nil, nil, nil, nil, nil)
		content := snapshot{Content: c.changed}
		if r.hasSettled(content, 0) || r.hasSettled(content, settledAfter) != c.settled || !r.hasSettled(content, cutOffSettledAfter) {
			t.Errorf("%s counts at the wrong time", name)
		}
	}
}
