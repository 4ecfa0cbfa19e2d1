package target

import "testing"

func TestServerIsShownWithoutSecrets(t *testing.T) {
	for url, want := range map[string]string{
		"postgres://app:secret@db/jobs?password=secret":       "postgres://db/jobs",
		"app:secret@tcp(db:3306)/jobs":                        "mysql://db:3306/jobs",
		"redis+sentinel://:secret@a,b/m?password=secret":      "redis+sentinel://a,b/m",
		"postgresql://app:s3cret?a^b@db/jobs?schema=mine":     "postgresql://db/jobs",
		"host=db port=5432 dbname=jobs password='x://s3cret'": "postgres://db:5432/jobs",
		"nats://t0ken@10.0.0.5:4222/bucket?ca-file=ca.pem":    "nats://10.0.0.5:4222/bucket", // the user is a token
	} {
		if got := withoutSecrets(url); got != want {
			t.Errorf("%s is shown as %s", url, got)
		}
	}
}
