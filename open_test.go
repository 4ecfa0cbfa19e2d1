package highlander_test

import (
	"strings"
	"testing"

	"highlander"
)

// No package of a server is imported here. The command's tests open every cluster.
func TestOpenSaysWhatIsWrongWithoutThePassword(t *testing.T) {
	for url, want := range map[string]string{
		"":                                     "it is empty",
		" \n":                                  "it is empty",
		`""`:                                   "it is empty",
		"postgres://app:s3cret@db/app":         `import _ "highlander/postgres"`,
		"'PostgreSQL://app:s3cret@db/app'\n":   `import _ "highlander/postgres"`,
		"host=db password='x://s3cret'":        `import _ "highlander/postgres"`,
		"mariadb://app:s3cret@db/app":          `import _ "highlander/mysql"`,
		"app:s3cret@tcp(db)/app":               `import _ "highlander/mysql"`,
		"etcds://a,b/app":                      `import _ "highlander/etcd"`,
		"kubernetes://":                        `import _ "highlander/kubernetes"`,
		"memory://":                            `import _ "highlander/memory"`,
		"tls://s3cret@a":                       `import _ "highlander/nats"`,
		"valkey+sentinel://:s3cret@a/mymaster": `import _ "highlander/redis"`,
		"https://app:s3cret@a:2379":            "for etcd, write etcd://https://",
		"mongodb://app:s3cret@db":              "it has to begin with gossip://, etcd://",
		"app:s3cret@db/app":                    "it has to begin with a scheme",
		"s3cret":                               "it has to begin with gossip://, etcd://",
		"postgres":                             "it has to begin with gossip://, etcd://",
	} {
		cluster, err := highlander.Open(t.Context(), url)
		if cluster != nil || err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("Open(%q) returns %v, %v; want an error with %q", url, cluster, err, want)
		}
	}
}
