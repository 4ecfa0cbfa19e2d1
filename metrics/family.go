package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
)

// collector sends metrics. A registry identifies a collector by its descriptions, and cannot
// unregister one that has none.
type collector struct {
	describe func(chan<- *prometheus.Desc)
	collect  func(chan<- prometheus.Metric)
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(descs chan<- *prometheus.Desc) { c.describe(descs) }

// Collect implements prometheus.Collector.
func (c *collector) Collect(metrics chan<- prometheus.Metric) { c.collect(metrics) }

const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue

// family is a metric that each id has. T is what is known about an id.
type family[T any] struct {
	kind  prometheus.ValueType
	name  string
	help  string
	value func(T) (_ float64, isPresent bool)
}

// families are the metrics of one kind of id.
type families[T any] []family[T]

func (fs families[T]) describe(id string, descs chan<- *prometheus.Desc) {
	for _, f := range fs {
		descs <- newDesc(f.name, f.help, id)
	}
}

func (fs families[T]) collect(id string, state T, metrics chan<- prometheus.Metric) {
	for _, f := range fs {
		if value, isPresent := f.value(state); isPresent {
			metrics <- prometheus.MustNewConstMetric(newDesc(f.name, f.help, id), f.kind, value)
		}
	}
}

// newDesc describes a metric of one id. The id is a constant label, so that the collectors of
// different ids have different descriptions, and can share a registry.
func newDesc(name, help, id string, variableLabels ...string) *prometheus.Desc {
	return prometheus.NewDesc("highlander_"+name, help, variableLabels, prometheus.Labels{"id": labelOf(id)})
}

// labelOf returns an id as valid UTF-8.
func labelOf(id string) string { return string([]rune(id)) }

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
