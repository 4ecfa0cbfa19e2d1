package postgres

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// pgx sends each parameter that it does not know to the server as a setting, and the server
// refuses the connection if there is no such setting. These lists let Open tell a setting from
// another client's parameter and from a typo, without a server. A name that ends with '*' is a
// prefix.
var (
	ownParams = []string{"name", "ttl", "schema", "poll", "create"}

	// The settings that a client may give to PostgreSQL 14 to 18.
	serverSettings = strings.Fields(`
		allow_in_place_tablespaces allow_system_table_mods application_name array_nulls backend_flush_after
		backslash_quote backtrace_functions bytea_output check_function_bodies
		client_connection_check_interval client_min_messages commit_delay commit_siblings compute_query_id
		constraint_exclusion cpu_* createrole_self_grant cursor_tuple_fraction datestyle deadlock_timeout
		debug_* default_* dynamic_library_path effective_cache_size effective_io_concurrency enable_*
		escape_string_warning event_triggers exit_on_error extension_control_path extra_float_digits
		file_copy_method force_parallel_mode from_collapse_limit geqo* gin_* hash_mem_multiplier
		icu_validation_level idle_in_transaction_session_timeout idle_session_timeout ignore_* intervalstyle
		io_combine_limit jit* join_collapse_limit lc_* lo_compat_privileges local_preload_libraries
		lock_timeout log_* logical_decoding_work_mem maintenance_io_concurrency maintenance_work_mem
		max_parallel_* max_stack_depth md5_password_warnings min_parallel_* options output_plugin_libraries
		parallel_* password_encryption plan_cache_mode post_auth_delay quote_all_identifiers random_page_cost
		recursive_worktable_factor role restrict_nonsystem_relation_kind row_security scram_iterations search_path seq_page_cost
		session_authorization session_preload_libraries session_replication_role standard_conforming_strings
		statement_timeout stats_fetch_consistency synchronize_seqscans synchronous_commit tcp_* temp_*
		timezone timezone_abbreviations trace_* track_* transaction_* transform_null_equals
		update_process_title vacuum_* wal_* work_mem xmlbinary xmloption zero_damaged_pages`)

	// Parameters that mean nothing to the connections of a cluster, in lower case, by client.
	ignoredParams = strings.Fields(
		// libpq; connConfig has applied hostaddr and ssl_min_protocol_version.
		`client_encoding fallback_application_name gssdelegation gssencmode gsslib hostaddr keepalives keepalives_count
		keepalives_idle keepalives_interval load_balance_hosts requiressl ssl_max_protocol_version
		ssl_min_protocol_version sslcompression sslkeylogfile tcp_user_timeout ` +
			// pgxpool, lib/pq and golang-migrate
			`pool_* binary_parameters disable_prepared_binary_result x-* ` +
			// Prisma, node-postgres and Supabase
			`connection_limit max_connection_lifetime max_idle_connection_lifetime pgbouncer socket_timeout
		statement_cache_size query_timeout ssl uselibpqcompat supa ` +
			// Rails and SQLAlchemy
			`advisory_locks checkout_timeout encoding pool prepared_statements reaping_frequency reconnect
		prepared_statement_cache_size ` +
			// JDBC
			`applicationname connecttimeout currentschema logintimeout preparethreshold rewritebatchedinserts
		sockettimeout stringtype targetservertype tcpkeepalive`)
)

// keepServerSettings removes all but the server's settings from the parameters that pgx does not
// know. It refuses an unknown one.
func keepServerSettings(params map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(params)) {
		lower := strings.ToLower(name)
		if remedy := unsupportedProtection(lower, params[name]); remedy != "" {
			return fmt.Errorf("%s=%s is not supported: %s", name, params[name], remedy)
		}

		switch {
		case slices.Contains(ownParams, name), isListed(ignoredParams, lower):
			delete(params, name)
		case isListed(serverSettings, lower), strings.Contains(name, "."): // a dot marks the setting of an extension
		default:
			return fmt.Errorf("unknown parameter %q; allowed are %s, the parameters of psql, and the server's settings",
				name, strings.Join(ownParams, ", "))
		}
	}
	return nil
}

// unsupportedProtection returns a remedy if a parameter asks for a protection that pgx lacks.
// Ignoring it would make the connection less secure than the user expects.
func unsupportedProtection(name, value string) (remedy string) {
	switch {
	case name == "sslcrl", name == "sslcrldir":
		return "revocation lists are not checked; leave it out"
	case name == "requirepeer":
		return "the owner of the socket is not checked; leave it out"
	case name == "gssencmode" && value == "require", name == "requiressl" && value == "1", name == "sslaccept",
		name == "ssl" && value != "false" && value != "0":
		return "use sslmode=require or sslmode=verify-full"
	}
	return ""
}

func isListed(list []string, name string) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		prefix, isPrefix := strings.CutSuffix(entry, "*")
		return name == entry || isPrefix && strings.HasPrefix(name, prefix)
	})
}
