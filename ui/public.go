package ui

import (
	"slices"

	"highlander/cron"
	"highlander/internal/connect/pagetoken"
	"highlander/internal/ops/problems"
)

// public returns the message for a request without the page's token: what runs where, and what has failed. It
// has no buttons, commands or output. It has no errors and no details of problems either, since those
// may quote a command or its output.
func (m message) public(denial pagetoken.Denial) message {
	m.Token = denial
	m.Moves, m.JobControl, m.Forgets = false, false, false
	m.Problems = mapped(m.Problems, func(p problems.Problem) problems.Problem {
		p.Detail, p.Output, p.Command = "", "", ""
		return p
	})
	m.News = mapped(m.News, problems.Item.WithoutError)
	m.IDs = mapped(m.IDs, func(r *row) *row { return r.public() })
	return m
}

func (r row) public() *row {
	r.ProblemDetail, r.ProblemOutput, r.JobError = "", "", ""
	if r.Failure != nil {
		r.Failure = new(*r.Failure)
		r.Failure.Error, r.Failure.Output = "", ""
	}
	if r.Job != nil {
		job := *r.Job
		job.Command, job.Earlier, job.Results = "", mapped(job.Earlier, publicResult), mapped(job.Results, publicResult)
		if job.Running != nil {
			job.Running = new(publicResult(*job.Running))
		}
		r.Job = &job
	}
	return &r
}

func publicResult(r cron.Result) cron.Result {
	r.Error, r.Output = "", ""
	return r
}

// mapped returns a copy of list in which f has changed each element. An empty list does not become nil.
func mapped[T any](list []T, f func(T) T) []T {
	list = slices.Clone(list)
	for i, element := range list {
		list[i] = f(element)
	}
	return list
}
