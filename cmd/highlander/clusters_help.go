package main

import "github.com/spf13/cobra"

// newClustersHelp is a topic of help: there is nothing to run.
func newClustersHelp() *cobra.Command {
	return &cobra.Command{Use: "clusters", Short: "A cluster URL says where the hosts agree on which of them runs the work", Long: clustersHelp}
}

// clustersHelp is the only list of the parameters of URLs. The man page and docs/reference/urls.md are
// generated from it.
const clustersHelp = `Give every host the same URL, in --cluster or HIGHLANDER_CLUSTER, or in Go to
highlander.Open. Name a server that you have; the first node creates what it needs:

  postgres://app@db/app?password-file=/etc/highlander/db.password
  mysql://app@db/highlander?password-file=/etc/highlander/db.password
  redis://redis
  etcd://etcd-1,etcd-2,etcd-3
  nats://nats-1,nats-2,nats-3?replicas=3
  kubernetes://

Or let three hosts form an embedded cluster, which needs no server but relies on
timing in a netsplit. Open the ports 7946 to 7953 between them, for TCP and UDP.
Make one key, copy it to each host, and use this URL:

  (umask 077; head -c 32 /dev/urandom | base64 > app.key)
  gossip://:7946?join=h1,h2,h3&key-file=app.key&quorum=2&ports=8

If a crontab runs in containers, add &state=DIR, with a volume for each host. Jobs
then keep their records when all hosts restart.

Quote the URL in a shell, which would otherwise cut it at the first &. A TIME is
written as in 250ms, 12s or 5m. In a user name or password, write %2F for /, %3F
for ?, %23 for #, %40 for @ and %25 for %.

Use password-file, or put a URL with a password into HIGHLANDER_CLUSTER. With
--cluster, other users can read the password until highlander has started, and
in the arguments of a parent such as sudo. A node reads the password and
certificate files again for each new connection to its server, so you can
replace them while it runs.

All clusters
------------

  name=NAME           The first part of this node's name; the second part is
                      random. Up to 128 bytes, without # or white space.
                      Default: the host name.

All servers
-----------

A netsplit starts no second child, as long as only one primary accepts writes
and ride-out is off.

  ttl=TIME            How long a lease lasts without renewal, from 1s to 10m.
                      Default: 12s on PostgreSQL, MySQL and Redis, 17s on
                      Kubernetes, 18s on NATS, and 20s on etcd.
  ride-out=TIME       How long running children continue while the server is
                      unavailable, up to 24h. Nothing new starts meanwhile. If
                      only the holder is cut off, the child runs twice. Use
                      the same value on all nodes; "highlander elect" ignores
                      it. Default: off.

Embedded cluster
----------------

  gossip://IP:PORT

IP:PORT is the address to listen on, for both TCP and UDP. The default port is
7946, and gossip://:PORT listens on all interfaces. With gossip:// alone, up to
32 processes on this machine or in this container form a cluster.

Without a quorum, each side of a netsplit runs the child.

  join=HOST:PORT,...  The addresses of other nodes. One that answers is enough,
                      and a node may list itself. A name may resolve to several
                      nodes. The default PORT is this node's port.
  key-file=FILE       The keys that encrypt the traffic, required unless the
                      node listens on loopback. The node encrypts with the
                      first key, decrypts with any key, and reloads the file
                      when it changes. Default: the keys in HIGHLANDER_KEY.
  insecure=true       Without a key, listen beyond loopback, and admit all users
                      of the host. Default: the cluster belongs to one user.
  label=LABEL         The name of the cluster, up to 255 bytes. Nodes with
                      different labels do not join each other. Default:
                      highlander.
  quorum=N            Run children only while this node reaches N nodes,
                      including itself. Use more than half of all nodes, and
                      the same value on each. Default: no quorum. A node that
                      runs jobs, and listens on or advertises an address beyond
                      loopback, must have this parameter; 0 means no quorum.
  ports=N             Let up to N processes of a host share this URL, at most
                      64. Each takes the first free port from PORT on, so open
                      all N in the firewall. They count as one node for quorum
                      and expect. Default: 1.
  patience=TIME       How long the other nodes wait for this node when it is
                      slow or frozen, from 1s to 1h. Default: 3s for the
                      highlander command, or 6s with a quorum, and 30s in a Go
                      program.
  state=DIR           The state folder, in which history, checkpoints and the
                      records of jobs survive a restart of all nodes. Each node
                      needs its own; with ports, each id or Go program gets a
                      subfolder. Default: for the highlander command, a folder
                      in $STATE_DIRECTORY. If that is not set, cron uses
                      $XDG_STATE_HOME or ~/.local/state. So does a Go program
                      with jobs or checkpoints. Other nodes have none.
  expect=N            In a cluster without a quorum, start no child until N
                      nodes are present, including this node. By default, a node
                      that finds no running cluster waits for 4s.
  advertise=IP:PORT   The address at which other nodes reach this node, if the
                      host does not have that address, as behind NAT.

PostgreSQL
----------

  postgres://USER:PASSWORD@HOST:PORT/DATABASE
  host=HOST user=USER dbname=DATABASE

The scheme may also be postgresql://. The default port is 5432. If you list
several hosts, separated by commas, the node uses the primary.

  schema=SCHEMA       The schema of the lease table, up to 55 bytes. Each schema
                      is a separate cluster. Default: highlander.
  create=false        Do not create the table if it is missing. Create it with
                      the SQL that "highlander schema" prints.
  poll=TIME           Read the table at this interval instead of using LISTEN,
                      from 10ms to a quarter of the TTL, and at most 1m. By
                      default, a node polls only behind a pooler, every 250ms.
  password-file=FILE  A file that contains only the password, for all hosts. It
                      overrides PGPASSWORD and passfile.

The connection parameters and environment variables of psql also work, such as
sslmode=, sslrootcert= and PGPASSFILE. A parameter that the driver cannot
enforce, such as sslcrl=, is refused. Well-known parameters of other clients,
such as pgbouncer=, are ignored. Any other parameter, such as search_path=, is
sent to the server as a setting.

MySQL and MariaDB
-----------------

  mysql://USER:PASSWORD@HOST:PORT/DATABASE
  USER:PASSWORD@tcp(HOST:PORT)/DATABASE

The scheme may also be mariadb://. The default port is 3306. The second form is
a DSN of go-sql-driver/mysql, in which the password is not escaped.

  table=TABLE         The lease table: up to 64 ASCII letters, digits,
                      underscores and hyphens. Each table is a separate cluster.
                      Default: highlander_records.
  create=false        Do not create the table if it is missing. Create it with
                      the SQL that "highlander schema" prints.
  poll=TIME           How often a node reads the table, from 10ms to a quarter
                      of the TTL, and at most 1m. Default: 250ms.
  password-file=FILE  A file that contains only the password.
  socket=FILE         A Unix socket to use instead of HOST:PORT.
  tls=MODE            With true, use TLS and verify the server. With
                      skip-verify, only encrypt. With preferred, encrypt if the
                      server can. With false, do not encrypt. Default:
                      preferred, or false on a Unix socket.
  ssl-mode=MODE       An alternative to tls=, with the values VERIFY_IDENTITY,
                      VERIFY_CA, REQUIRED, PREFERRED and DISABLED. VERIFY_CA
                      needs ca-file=, and does not check the host name.
  ca-file=FILE        Use TLS, and trust these certificates instead of the
                      system's.
  cert-file=FILE      Use TLS with this client certificate.
  key-file=FILE       The private key of the client certificate.

Other parameters go to go-sql-driver/mysql, which sends system variables, such
as wait_timeout=600, to the server. Common pool and encoding parameters of
Prisma, JDBC and Rails are ignored.

Redis and Valkey
----------------

  redis://USER:PASSWORD@HOST:PORT/DB
  redis+sentinel://USER:PASSWORD@HOST:PORT,HOST:PORT/MASTER/DB
  redis+cluster://USER:PASSWORD@HOST:PORT,HOST:PORT
  redis+unix://USER:PASSWORD@/PATH?db=DB

For TLS, write rediss://, rediss+sentinel:// or rediss+cluster://. The schemes
valkey:// and valkeys:// mean the same as redis:// and rediss://, and unix://
means redis+unix://. The default port is 6379, or 26379 for a Sentinel.
The plain scheme redis:// also works for Sentinels and for a Redis Cluster.

  prefix=KEY          The key that holds the records: up to 100 ASCII
                      characters, without spaces. Each key, and each database,
                      is a separate cluster. Default: highlander.
  master_name=NAME    An alternative to MASTER in the path. Default: the only
                      master that the Sentinels monitor.
  addr=HOST:PORT      One more host. This parameter may be repeated.
  username=USER       The user for the primary, if the user before the @ is for
                      the Sentinels.
  password=PASSWORD   The password for the primary, if the password before the @
                      is for the Sentinels.
  password-file=FILE  A file that contains only the password. It applies to all
                      hosts, except Sentinels whose password is before the @.
  ca-file=FILE        With TLS, trust these certificates instead of the
                      system's.
  cert-file=FILE      With TLS, use this client certificate.
  key-file=FILE       The private key of the client certificate.

Other parameters go to go-redis, such as dial_timeout= and read_timeout=, which
are 2s by default.

etcd
----

  etcd://HOST:PORT,HOST:PORT/PREFIX

The default port is 2379. For TLS with the system's certificates, write
etcds://. A host may begin with http:// or https://, as for etcdctl.

  prefix=PREFIX       An alternative to PREFIX in the path. Each prefix is a
                      separate cluster, and must not lie below another prefix.
                      Default: /highlander.
  user=USER           The user, if etcd has authentication enabled.
  password-file=FILE  A file that contains only that user's password.
  ca-file=FILE        Use TLS, and trust these certificates instead of the
                      system's.
  cert-file=FILE      Use TLS with this client certificate.
  key-file=FILE       The private key of the client certificate.

NATS
----

  nats://USER:PASSWORD@HOST:PORT,HOST:PORT/BUCKET

The default port is 4222. A list of URLs, such as nats://a,nats://b/jobs, also
works. With nats://, a node uses TLS if the server demands it; to require TLS,
write tls://.

BUCKET is a key-value bucket of JetStream. Its name has up to 100 letters,
digits, underscores and hyphens, and is highlander by default. Each bucket is a
separate cluster.

  replicas=N          How many servers store the bucket, from 1 to 5. Use 3 in a
                      NATS cluster. An existing bucket with fewer replicas is
                      refused. Default: 1.
  password-file=FILE  A file that contains only the password, or an access token
                      if the URL has no user.
  creds-file=FILE     A file with the user's JWT and key, instead of a password.
  ca-file=FILE        Use TLS, and trust these certificates instead of the
                      system's.
  cert-file=FILE      Use TLS with this client certificate.
  key-file=FILE       The private key of the client certificate.

Kubernetes
----------

  kubernetes://NAMESPACE/PREFIX

Both parts are optional. The default NAMESPACE is the namespace of the
kubeconfig's context, or of the pod. For a prefix in the default namespace,
write kubernetes:///PREFIX.

  prefix=PREFIX       An alternative to PREFIX in the path: up to 40 lower-case
                      letters, digits and hyphens. Each prefix in a namespace is
                      a separate cluster. Default: none.
  kubeconfig=FILE     The kubeconfig. Default: KUBECONFIG or ~/.kube/config, and
                      without either, the pod's service account.
  context=CONTEXT     The context in the kubeconfig. Default: its current
                      context.
`
