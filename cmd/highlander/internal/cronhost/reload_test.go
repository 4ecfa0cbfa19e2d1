package cronhost

import "testing"

func TestCrontabThatLooksHalfWrittenGetsMoreTime(t *testing.T) {
	for _, c := range []struct {
		active, changed string
		settled         bool
	}{
		{"@daily ./a\n", "@daily ./b\n", true},
		{"@daily ./a", "@daily ./b", true},
		{"@daily rm -r /srv/tmp\n", "@daily rm -r /srv", false},
		{"@daily ./a", "", false},
	} {
		r := NewReloader(new(File), []byte(c.active), nil, nil, nil, nil)
		content := snapshot{data: []byte(c.changed)}
		if r.hasSettled(content, 0) || r.hasSettled(content, settledAfter) != c.settled || !r.hasSettled(content, cutOffSettledAfter) {
			t.Errorf("the change from %q to %q counts at the wrong time", c.active, c.changed)
		}
	}
}
