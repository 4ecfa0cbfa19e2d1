package postgres

import (
	"context"
	"strings"
)

// pg_dump fails if its role cannot read one table of the database. So the lease table would break
// the backups of a role that was granted the application's schemas one by one.
const (
	// lockedOutRoles selects, as a list for GRANT, the roles that can dump the database except for
	// the lease table, or null. In a database without tables every role could, so there it takes
	// only those that default privileges make readers. A role that inherits from a selected one is
	// left out: its access should end with its membership.
	lockedOutRoles = `with dumped as not materialized (
		select c.oid, c.relnamespace, c.relowner, c.relrowsecurity, c.relforcerowsecurity
		from pg_class c join pg_namespace n on n.oid = c.relnamespace
		where c.relkind in ('r', 'p', 'S') and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'
			and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
			and not (c.relname = 'records' and exists (select from pg_trigger where tgrelid = c.oid and tgname = 'tell'))
	), locked_out as (
		select r.oid, r.rolname from pg_roles r, pg_class leases
		where leases.oid = to_regclass($table) and r.rolname !~ '^pg_'
			and not (has_schema_privilege(r.oid, leases.relnamespace, 'usage') and has_table_privilege(r.oid, leases.oid, 'select'))
			and (r.rolcanlogin or exists (select from pg_auth_members where roleid = r.oid))
			and has_database_privilege(r.oid, current_database(), 'connect')
			and (exists (select from dumped) or exists (select from pg_default_acl, aclexplode(defaclacl) a
				where defaclobjtype = 'r' and a.privilege_type = 'SELECT' and a.grantee = r.oid))
			and not exists (select from dumped d
				where not (has_schema_privilege(r.oid, d.relnamespace, 'usage') and has_table_privilege(r.oid, d.oid, 'select'))
					or (d.relrowsecurity and not r.rolbypassrls and (d.relforcerowsecurity or not pg_has_role(r.oid, d.relowner, 'usage'))))
	)
	select string_agg(quote_ident(r.rolname), ', ' order by r.rolname) from locked_out r
	where not exists (select from locked_out parent where parent.oid <> r.oid and pg_has_role(r.oid, parent.oid, 'usage'))`

	// ownsSchema is true if the schema has just the table and its function. Only then is USAGE granted
	// or revoked, since it also applies to whatever else is in the schema.
	ownsSchema = `(select count(*) = 2 from pg_depend join pg_namespace n on refclassid = 'pg_namespace'::regclass and refobjid = n.oid
		where n.nspname = $name and deptype = 'n')`

	// revokeStatement is the text that undoes grantBackups for the list "roles".
	revokeStatement = `format('revoke select on %I.records from %s;', $name, roles) || case when ` + ownsSchema + `
		then format(' revoke usage on schema %I from %s;', $name, roles) else '' end`

	// grantBackups is the body of a DO statement. A failure does not keep the table from being created.
	grantBackups = `
-- Roles that can read all other tables may read this one, so that their pg_dump keeps working.
declare
	roles text;
begin
	roles := (` + lockedOutRoles + `);
	if roles is null then
		return;
	end if;
	execute format('grant select on %I.records to %s', $name, roles);
	if ` + ownsSchema + ` then
		execute format('grant usage on schema %I to %s', $name, roles);
	end if;
	raise notice 'roles that can read all other tables may read the lease table; to undo that: %',
		` + revokeStatement + `;
exception when query_canceled or others then
	raise warning 'backup roles were not granted the lease table: %', sqlerrm;
end `

	selectReaders = `select roles, ` + revokeStatement + ` as undo
from (select string_agg(quote_ident(rolname), ', ' order by rolname) from pg_class c, aclexplode(relacl) a, pg_roles r
	where c.oid = to_regclass($table) and r.oid = a.grantee and r.oid <> c.relowner and a.privilege_type = 'SELECT') readers(roles)`

	selectMissingGrants = `select coalesce(max(format('grant usage on schema %1$I to %2$s; grant select on %1$I.records to %2$s;', $name, roles)), '')
from (` + lockedOutRoles + `) found(roles) where roles is not null`
)

// grantBackupsSQL returns the statement that follows the creation of the table.
func (t *table) grantBackupsSQL() string {
	tag := "$grant$"
	for strings.Contains(t.schema, tag) {
		tag = "$_" + tag[1:]
	}
	return "do " + tag + t.sql(grantBackups, "$name", quote(t.schema)) + tag + ";\n"
}

// reportGrants logs which roles may read a new table, and whose pg_dump fails because of it. Only the
// node that has created the table does so: later, an administrator may have revoked a right on purpose.
func (t *table) reportGrants(ctx context.Context, c conn) error {
	var readers struct{ Roles, Undo string }
	if err := queryRow(ctx, c, t.sql(selectReaders, "$name", quote(t.schema)), &readers); err != nil {
		return err
	}
	if readers.Roles != "" {
		t.log.Info("other roles were granted read access to the lease table, which their pg_dump needs", "roles", readers.Roles, "undo", readers.Undo)
	}

	statement, err := c.query(ctx, t.sql(selectMissingGrants, "$name", quote(t.schema)))
	if len(statement) > 0 {
		t.log.Warn("pg_dump fails for roles that can read all tables except the lease table; have an administrator run the statement",
			"statement", string(statement))
	}
	return err
}
