package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/ops/rollout"
)

// CheckConfig says which health and eligibility checks a node runs.
type CheckConfig struct {
	// The settings of the checks. Their Check fields are nil, and StartChecks fills them in.
	Health highlander.HealthCheck
	OnlyIf highlander.Eligibility

	// The commands and the URL to check. Each field is nil if there is no such check.
	HealthArgs []string
	HealthURL  *url.URL
	OnlyIfArgs []string

	// PrivateOutput, if it is not nil, logs the last line of a failed command. That line is otherwise part
	// of the check's error, which the cluster stores.
	PrivateOutput *slog.Logger
}

// Checks are the health and eligibility checks of a node.
type Checks struct {
	options  []highlander.Option
	health   highlander.HealthCheck // its Check is nil without --health-cmd and --health-url
	onlyIf   highlander.Eligibility // its Check is nil without --only-if
	commands []*commandCheck
}

// StartChecks prepares the checks that cfg asks for. standby describes this node to checks that run
// without a lease. If it succeeds, call [Checks.Close].
func StartChecks(cfg CheckConfig, standby highlander.LeaseInfo) (*Checks, error) {
	c := &Checks{health: cfg.Health, onlyIf: cfg.OnlyIf}
	var health []func(context.Context) error

	if cfg.HealthURL != nil {
		health = append(health, func(ctx context.Context) error { return checkURL(ctx, cfg.HealthURL) })
	}
	if cfg.HealthArgs != nil {
		check, err := startCommandCheck(cfg.HealthArgs, standby, nil)
		if err != nil {
			return nil, fmt.Errorf("--health-cmd: %w", err)
		}
		check.private = cfg.PrivateOutput
		c.commands = append(c.commands, check)
		health = append(health, check.run)
	}
	if len(health) > 0 {
		c.health.Check = allOf(health)
		c.options = append(c.options, highlander.WithHealthCheck(c.health))
	}

	if cfg.OnlyIfArgs != nil {
		check, err := startCommandCheck(cfg.OnlyIfArgs, standby, nil)
		if err != nil {
			c.Close()
			return nil, fmt.Errorf("--only-if: %w", err)
		}
		check.private = cfg.PrivateOutput
		c.commands = append(c.commands, check)
		c.onlyIf.Check = shared(check.run)
		c.options = append(c.options, highlander.WithEligibility(c.onlyIf))
	}
	return c, nil
}

// Health returns the health check with its time-out, or nil if there is none. It may be called while
// the singleton runs the same check.
func (c *Checks) Health() func(context.Context) error {
	if c.health.Check == nil {
		return nil
	}
	return withTimeout(c.health.Check, cmp.Or(c.health.Timeout, highlander.DefaultHealthTimeout))
}

// RequireHealth makes the health checks part of the eligibility check, for a program that also runs
// on a standby. Each check keeps its own time-out.
func (c *Checks) RequireHealth() {
	if c.health.Check == nil {
		return
	}

	healthTimeout := cmp.Or(c.health.Timeout, highlander.DefaultHealthTimeout)
	onlyIfTimeout := cmp.Or(c.onlyIf.Timeout, highlander.DefaultEligibilityTimeout)
	all := []func(context.Context) error{c.Health()}
	if c.onlyIf.Check != nil {
		all = append(all, withTimeout(c.onlyIf.Check, onlyIfTimeout))
	}

	eligibility := highlander.Eligibility{Check: allOf(all), Interval: c.onlyIf.Interval, Timeout: healthTimeout + onlyIfTimeout}
	// This option overrides the eligibility option that StartChecks added for --only-if.
	c.options = append(c.options, highlander.WithEligibility(eligibility))
}

// ReportTo reports the results of the checks to trial, which decides whether this node's revision
// works.
func (c *Checks) ReportTo(trial *rollout.Trial) {
	// These options override the options that were added earlier for the same checks.
	c.options = append(c.options, highlander.WithEligibility(trial.Eligibility(c.onlyIf)))
	if c.health.Check != nil {
		c.health = trial.Health(c.health)
		c.options = append(c.options, highlander.WithHealthCheck(c.health))
	}
}

// Options returns the options that make a singleton run the checks.
func (c *Checks) Options() []highlander.Option { return c.options }

// Close ends the guards of the check commands.
func (c *Checks) Close() {
	for _, check := range c.commands {
		check.close()
	}
}

// allOf returns a check that runs checks in order, and stops at the first error.
func allOf(checks []func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, check := range checks {
			if err := check(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

// shared wraps check so that concurrent calls share the result of one run. In a crontab without a name,
// every job calls the check, and the calls would time out if they ran one after another.
func shared(check func(context.Context) error) func(context.Context) error {
	running := make(chan struct{}, 1)
	var last atomic.Pointer[error]
	return func(ctx context.Context) error {
		before := last.Load()
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if result := last.Load(); result != before {
			return *result
		}

		err := check(ctx)
		if ctx.Err() == nil {
			last.Store(&err)
		}
		return err
	}
}

// withTimeout returns a check whose context ends after timeout.
func withTimeout(check func(context.Context) error, timeout time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("the check timed out after %v", timeout))
		defer cancel()
		return check(ctx)
	}
}

// maxCheckBody is how much of the response to a health check is read.
const maxCheckBody = 64 << 10

// checkClient is the client for --health-url. It uses no proxy and follows no redirect, because the
// answer must come from the command itself. It opens a new connection for each check, because a server
// may still serve old connections when it no longer accepts new connections.
var checkClient = &http.Client{
	Transport:     &http.Transport{DisableKeepAlives: true},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// checkURL passes if a GET request gets a complete response with a status below 400.
func checkURL(ctx context.Context, u *url.URL) error {
	name := u.Scheme + "://" + u.Host + u.EscapedPath() // omits the user and the query, which may be secrets
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return fmt.Errorf("GET %s: %w", name, errors.Unwrap(err))
	}
	response, err := checkClient.Do(request)
	if err != nil {
		return fmt.Errorf("GET %s: %w", name, errors.Unwrap(err)) // Unwrap drops the *url.Error, whose text has the query
	}
	defer func() { _ = response.Body.Close() }()

	if response.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("GET %s: %d %s", name, response.StatusCode, http.StatusText(response.StatusCode))
	}
	if _, err := io.Copy(io.Discard, io.LimitReader(response.Body, maxCheckBody)); err != nil {
		return fmt.Errorf("GET %s: %w", name, err)
	}
	return nil
}
