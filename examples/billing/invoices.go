package main

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"highlander/cron"
	"highlander/cron/jobset"
)

// The lock lets replicas start at the same time. An invoice outlasts its customer.
const schema = `
SELECT pg_advisory_xact_lock(hashtext('billing schema'));
CREATE TABLE IF NOT EXISTS customers (id bigserial PRIMARY KEY, schedule text NOT NULL, zone text NOT NULL);
CREATE TABLE IF NOT EXISTS invoices (customer bigint, day date, PRIMARY KEY (customer, day))`

type billing struct {
	db       *pgxpool.Pool
	invoices *jobset.Scheduler
}

type customer struct {
	id             int64
	schedule, zone string
}

// list returns a job for each customer.
func (b *billing) list(ctx context.Context) ([]cron.Job, error) {
	rows, err := b.db.Query(ctx, `SELECT id, schedule, zone FROM customers ORDER BY id`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	var jobs []cron.Job
	for rows.Next() {
		var c customer
		if err := rows.Scan(&c.id, &c.schedule, &c.zone); err != nil {
			return nil, err
		}
		job, err := b.jobOf(c)
		if err != nil { // list it all the same, or it would count as deleted
			slog.Error("a customer gets no invoices", "customer", c.id, "error", err)
		}
		jobs = append(jobs, job)
	}
	return jobs, rows.Err()
}

// jobOf returns the job of a customer. With an error, the job has its id, but is invalid.
func (b *billing) jobOf(c customer) (cron.Job, error) {
	id := strconv.FormatInt(c.id, 10)
	zone, err := cron.LoadZone(c.zone)
	if err != nil {
		return cron.Job{ID: id}, err
	}
	run := func(ctx context.Context) error { return b.writeInvoice(ctx, c.id) }
	job := cron.Job{ID: id, Schedule: c.schedule, Zone: zone, Run: run, Timeout: time.Minute, Retries: 3, Rerun: true}
	return job, job.Validate()
}

// writeInvoice dates an invoice by its tick, in the customer's zone. So a retry or a rerun cannot write a second one.
func (b *billing) writeInvoice(ctx context.Context, customer int64) error {
	day := cron.TickOf(ctx).Format(time.DateOnly)
	_, err := b.db.Exec(ctx, `INSERT INTO invoices (customer, day) VALUES ($1, $2) ON CONFLICT DO NOTHING`, customer, day)
	return err
}
