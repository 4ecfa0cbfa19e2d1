package manual

import "testing"

func TestOutputMustHaveTheLinesThatAreShown(t *testing.T) {
	steps := Steps("$ highlander \\\n  status\nmailer  a#6c2d  1.5s\n...\nsince 2027-03-01 03:12:09: crash loop\n$ true\n")
	if len(steps) != 2 || steps[0].Command != "highlander \\\n  status" {
		t.Fatalf("the steps are %q", steps)
	}

	for output, matches := range map[string]bool{
		"mailer web-1#09fe 2m3s\nother\nsince 2028-11-30 23:00:00: crash loop\n": true,
		"mailer web-1#09fe 20ms\nsince 2028-11-30 23:00:00: no holder\n":         false,
		"since 2028-11-30 23:00:00: crash loop\nmailer web-1#09fe 2s\n":          false,
		"": false,
	} {
		if err := steps[0].Check(output); (err == nil) != matches {
			t.Errorf("checking %q returns %v", output, err)
		}
	}
}

func TestMoveMayBeSlow(t *testing.T) {
	step := Step{Output: []string{"worker moved from web-1 to web-2: web-1 died"}}
	if err := step.Check("worker moved from web-1 to web-3 after 1s: web-1 died\n"); err != nil {
		t.Error(err)
	}
	if step.Check("worker moved from web-1 to web-3 after 1s: web-1 stopped\n") == nil {
		t.Error("another cause was accepted")
	}
}
