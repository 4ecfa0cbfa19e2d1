package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/target"
	"highlander/internal/clusterurl"
	"highlander/store"
)

const (
	clusterEnv = "HIGHLANDER_CLUSTER"
	stateEnv   = "STATE_DIRECTORY" // systemd sets it for a unit with StateDirectory=
)

const clusterUsage = `the cluster, a ` + "`URL`" + `: gossip://IP:PORT, postgres://USER@HOST/DATABASE,
mysql://USER@HOST/DATABASE, etcd://HOST:PORT/PREFIX, kubernetes://NAMESPACE,
nats://HOST:PORT/BUCKET or redis://HOST:PORT; without it the processes of this machine
form one (env ` + clusterEnv + `). "highlander help clusters" lists the parameters of each`

func addClusterFlag(cmd *cobra.Command) { cmd.Flags().String("cluster", "", clusterUsage) }

// clusterOf returns the cluster of a command. It refuses an empty URL, which mostly comes
// from a variable that is not set: without a URL each machine would form a cluster of its own
// and run the command.
func clusterOf(cmd *cobra.Command, log *slog.Logger, opts ...store.Option) (*target.Cluster, error) {
	flag := cmd.Flags().Lookup("cluster")
	source, url, given := "--cluster", flag.Value.String(), flag.Changed
	if !given {
		if url, given = os.LookupEnv(clusterEnv); given {
			source = clusterEnv
		}
	}
	if !given {
		warnOfCutVariable(log)
	} else if clusterurl.Trim(url) == "" {
		return nil, cli.UsageErrorf("%s is empty; give a URL such as gossip://IP:PORT, or gossip:// for a cluster of this machine", source)
	}
	return newCluster(source, url, log, opts...)
}

// newCluster parses a URL. Its errors are usage errors.
func newCluster(source, url string, log *slog.Logger, opts ...store.Option) (*target.Cluster, error) {
	c, err := target.Parse(source, url, log, opts...)
	if err != nil {
		return nil, cli.UsageErrorf("%w", err)
	}
	return c, nil
}

// withCluster calls use with the cluster that the user has named, until a signal.
func withCluster(cmd *cobra.Command, use func(context.Context, *target.Cluster) error) error {
	c, err := clusterOf(cmd, quietLog)
	if err != nil {
		return err
	}
	defer c.Close()
	return untilSignal(cmd.Context(), func(ctx context.Context) error { return use(ctx, c) })
}

func newSchemaCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print the SQL that creates the table, for PostgreSQL or MySQL",
		Long: `Schema prints the SQL that creates the table of a cluster in PostgreSQL, MySQL or
MariaDB. Highlander runs it itself when the table is missing. If its user may not
create tables, have an administrator run the SQL and grant the rights that
docs/postgres.md or docs/mysql.md lists. Schema does not connect to the server.`,
		Example: `  highlander schema --cluster postgres://db.internal/jobs | psql -h db.internal -U postgres jobs
  highlander schema --cluster mysql://db.internal/jobs | mysql -h db.internal -u root -p jobs`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := clusterOf(cmd, quietLog)
		if err != nil {
			return err
		}
		sql, err := c.Schema()
		if err != nil {
			return cli.UsageErrorf("%w", err)
		}
		_, err = fmt.Fprint(cmd.OutOrStdout(), sql)
		return err
	}
	return cmd
}

// newClustersHelp is a topic of help: there is nothing to run.
func newClustersHelp() *cobra.Command {
	return &cobra.Command{Use: "clusters", Short: "What --cluster can name, and the parameters of each", Long: clustersHelp}
}

const clustersHelp = `A cluster is where leases come from. --cluster=URL names it, or else
` + clusterEnv + `. Every user of a machine can read the flags of its processes:
put a password into ` + clusterEnv + `, or better into the files named below.

  URL?PARAMETER=VALUE&PARAMETER=VALUE...      quote it for the shell

All clusters:
  name=NAME           name of this node; the host name by default

All servers:
  ttl=TIME            how long a lease lasts unless it is renewed
  ride-out=TIME       while the server cannot be reached, what runs goes on for
                      up to this long, and nothing new starts. If only the
                      holder is cut off, two run meanwhile. It is off by
                      default, and elect ignores it

gossip://IP:PORT      the nodes themselves; IP:PORT is what to listen on, and
                      :PORT is all addresses. With no URL at all the processes of
                      this machine, or of this container, form a cluster.
                      Each side of a netsplit runs the command, the smaller one
                      after 30 s; with a quorum or a server, only one does
  join=HOST:PORT,...  nodes to join; one of them is enough
  key-file=FILE       encrypt with the first key, decrypt with all; required
                      beyond loopback; read again when it changes. Without it,
                      the key is taken from HIGHLANDER_KEY, if that is set; the
                      command that is run does not inherit this variable
  label=LABEL         name of the cluster; others stay apart
  expect=N            start as soon as N nodes are there, and not before;
                      without it, a node that finds no running cluster waits 4 s
  quorum=N            run the command only while this node reaches N nodes,
                      itself included; use more than half, the same on all
  patience=TIME       how long the others wait for this node while it is slow or
                      frozen (3s)
  state=DIR           keep history, checkpoints and the records of jobs in this
                      folder, so that they outlast a restart of all nodes; each
                      node needs its own. By default a subfolder of
                      ` + stateEnv + `, if that is set, as systemd does; else they
                      are kept in memory
  advertise=IP:PORT   where others reach this node, if that is none of its own
                      addresses (NAT)
  insecure=true       do without a key

postgres://USER@HOST:PORT/DATABASE  or postgresql://, or "host=HOST ..."
  schema=SCHEMA       where its table is (highlander); created on first use
  create=false        never create it; "highlander schema" prints the SQL
  ttl=TIME            (12s)
  poll=TIME           read the table this often instead of using LISTEN; behind
                      a pooler it does so by itself (250ms)
  password-file=FILE  or postgres://USER:PASSWORD@HOST
  Other parameters are those of psql: sslmode, sslrootcert, PGPASSFILE, ...
  In a password in the URL write %2F for /, %3F for ?, %23 for # and %40 for @

mysql://USER@HOST:PORT/DATABASE     or mariadb://, or USER@tcp(HOST:PORT)/DB
  table=TABLE         its table (highlander_records); created on first use
  create=false        never create it; "highlander schema" prints the SQL
  ttl=TIME            (12s)
  poll=TIME           how often a node reads the table (250ms)
  password-file=FILE  or mysql://USER:PASSWORD@HOST
  socket=FILE         a Unix socket in place of HOST:PORT
  tls=true            TLS with the system's roots; or ca-file=FILE
  cert-file=FILE, key-file=FILE     this node's certificate and key, for TLS
  Other parameters are those of go-sql-driver/mysql

etcd://HOST:PORT,HOST:PORT/PREFIX   etcds:// for TLS with the system's roots
  HOST:PORT           may begin with http:// or https://, as for etcdctl
  PREFIX              what all keys begin with (/highlander); prefix=PREFIX is
                      for one that is no path
  ttl=TIME            (20s)
  ca-file=FILE        TLS, trusting these certificates
  cert-file=FILE, key-file=FILE     this node's certificate and key, for TLS
  user=USER, password-file=FILE     if etcd asks for them

kubernetes://NAMESPACE/PREFIX       both are optional
  NAMESPACE           that of the pod or of the kubeconfig's context by default
  PREFIX              separates programs that share a namespace (none); also
                      as prefix=PREFIX
  kubeconfig=FILE     KUBECONFIG or ~/.kube/config by default; without one, in a
                      pod, its service account is used
  context=CONTEXT     of the kubeconfig; its current one by default
  ttl=TIME            (17s)

nats://HOST:PORT,HOST:PORT/BUCKET   JetStream 2.11 or later; tls:// for TLS
  BUCKET              where its records are (highlander); created on first use
  replicas=N          on how many servers (1); use 3 in a NATS cluster
  ttl=TIME            (18s)
  password-file=FILE  or nats://USER:PASSWORD@HOST; without a user, a token
  creds-file=FILE     a user's credentials, in place of a password
  ca-file=FILE        TLS, trusting these certificates
  cert-file=FILE, key-file=FILE     this node's certificate and key, for TLS

redis://USER:PASSWORD@HOST:PORT/DB  rediss:// for TLS; also valkey://, valkeys://
redis+sentinel://USER:PASSWORD@HOST:PORT,HOST:PORT/MASTER/DB
redis+cluster://USER:PASSWORD@HOST:PORT,HOST:PORT
redis+unix:///PATH?db=DB
  prefix=KEY          the key that has its records (highlander)
  ttl=TIME            (12s)
  username=USER, password=PASSWORD  of the primary, if the Sentinels have others
  password-file=FILE  in place of PASSWORD
  ca-file=FILE        with rediss://, trust these certificates
  cert-file=FILE, key-file=FILE     this node's certificate and key, for TLS
`
