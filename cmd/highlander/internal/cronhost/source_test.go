package cronhost

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSourcesHaveNoSecretsAndFit(t *testing.T) {
	text := "# the shop\n" +
		"@daily cd /srv/shop/releases/current && python3 manage.py send_mail --tenant a --token hunter >> /var/log/shop.log\n" +
		"@daily mysql -phunter shop%hunter\n" +
		"# highlander: --private-output\n@daily ./backup hunter\n" +
		"@daily ./sync " + strings.Repeat("north ", 20) + "south\n"

	file := File{Name: "shop", CheckOnly: true, NewJob: func(_ *time.Location, flags []string) (Job, error) {
		return Job{ZoneGiven: true, PrivateOutput: slices.Contains(flags, "--private-output")}, nil
	}}
	jobs, _, err := file.Parse(contentOf("", text))
	if err != nil {
		t.Fatal(err)
	}

	want := []string{
		"line 2: cd current && python3 manage.py send_mail …",
		"line 3: mysql …",
		"line 5",
		"line 6: sync north north north no…orth north north north north north north north south",
	}
	for i, job := range jobs {
		if got := job.Source.Describe(); got != want[i] {
			t.Errorf("\n got %s\nwant %s", got, want[i])
		}
	}
}
