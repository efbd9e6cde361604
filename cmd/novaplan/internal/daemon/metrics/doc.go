// Package metrics exports a server's Prometheus metrics. A Registry counts events as they happen, and reads everything
// else from its Sources on each scrape.
package metrics
