package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
)

func (b *billing) add(w http.ResponseWriter, r *http.Request) {
	if c, ok := b.readCustomer(w, r); ok {
		b.change(w, r, `INSERT INTO customers (schedule, zone) VALUES ($1, $2) RETURNING id`, c.schedule, c.zone)
	}
}

func (b *billing) edit(w http.ResponseWriter, r *http.Request) {
	if c, ok := b.readCustomer(w, r); ok {
		b.change(w, r, `UPDATE customers SET schedule = $1, zone = $2 WHERE id = $3 RETURNING id`, c.schedule, c.zone, idOf(r))
	}
}

func (b *billing) remove(w http.ResponseWriter, r *http.Request) {
	b.change(w, r, `DELETE FROM customers WHERE id = $1 RETURNING id`, idOf(r))
}

// idOf returns the customer that a request names, or 0.
func idOf(r *http.Request) int64 {
	id, _ := strconv.ParseInt(r.PathValue("id"), 10, 64)
	return id
}

// readCustomer reads the form of a request, and refuses it if the customer's job would be invalid.
func (b *billing) readCustomer(w http.ResponseWriter, r *http.Request) (_ customer, ok bool) {
	c := customer{schedule: r.FormValue("schedule"), zone: r.FormValue("zone")}
	_, err := b.jobOf(c)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	return c, err == nil
}

// change commits a statement that returns the id of a customer, and answers with that id.
func (b *billing) change(w http.ResponseWriter, r *http.Request, statement string, args ...any) {
	var id int64
	switch err := b.db.QueryRow(r.Context(), statement, args...).Scan(&id); {
	case errors.Is(err, pgx.ErrNoRows):
		http.Error(w, "there is no such customer", http.StatusNotFound)
		return
	case err != nil:
		slog.Error("cannot store a customer", "error", err)
		http.Error(w, "the database has failed; try again", http.StatusServiceUnavailable)
		return
	}

	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
	defer cancel()
	if err := b.invoices.Refresh(ctx); err != nil {
		slog.Warn("the change takes effect with the next list", "error", err)
		w.WriteHeader(http.StatusAccepted)
	}
	_, _ = fmt.Fprintln(w, id) // the client may have gone
}
