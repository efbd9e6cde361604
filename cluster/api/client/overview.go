package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Overview returns the fleet as last observed. Given the cursor of an earlier overview, it waits up to wait for changes
// and returns only those.
func (c *Client) Overview(ctx context.Context, cursor string, wait time.Duration) (*wire.Overview, error) {
	return get[wire.Overview](ctx, c, "/v1/overview", url.Values{"since": {cursor}, "wait": {wait.String()}})
}

// Instance returns one instance as last observed, with its disks.
func (c *Client) Instance(ctx context.Context, address string) (*wire.InstanceDetail, error) {
	return get[wire.InstanceDetail](ctx, c, "/v1/instance", url.Values{"address": {address}})
}

// Usage returns what guests use now.
func (c *Client) Usage(ctx context.Context) (*wire.FleetUsage, error) {
	return get[wire.FleetUsage](ctx, c, "/v1/usage", nil)
}

// UsageHistory returns what an instance, or the guests of a host, have used in the last one to six hours.
func (c *Client) UsageHistory(ctx context.Context, address string, hours int) (*wire.UsageHistory, error) {
	return get[wire.UsageHistory](ctx, c, "/v1/usage/history",
		url.Values{"address": {address}, "hours": {strconv.Itoa(hours)}})
}

// SetPower begins to start or stop an instance of a stack that API clients own.
func (c *Client) SetPower(ctx context.Context, req wire.PowerRequest) error {
	return c.call(ctx, http.MethodPost, "/v1/instance/power", req, nil)
}

// SearchInstances returns the instances that match words such as "web state:stopped". A limit of 0 means all.
func (c *Client) SearchInstances(ctx context.Context, words string, offset, limit int) (*wire.Instances, error) {
	return get[wire.Instances](ctx, c, "/v1/instances",
		url.Values{"q": {words}, "offset": {strconv.Itoa(offset)}, "limit": {strconv.Itoa(limit)}})
}

// HistoryQuery selects events. Zero fields select everything.
type HistoryQuery struct {
	Address string // an instance, a host or a block, also under its earlier addresses
	Words   string
	Before  uint64 // only events with a lower number
	Limit   int    // number of newest events; 0 means 100
	// FewRoutine makes routine events leave room for the others within Limit. It has no effect together with Words.
	FewRoutine bool
}

// SearchHistory returns the newest events that match q, oldest first.
func (c *Client) SearchHistory(ctx context.Context, q HistoryQuery) (*wire.History, error) {
	query := url.Values{
		"address": {q.Address}, "q": {q.Words}, "before": {strconv.FormatUint(q.Before, 10)},
		"limit": {strconv.Itoa(q.Limit)},
	}
	out, header := new(wire.History), http.Header{}
	if q.FewRoutine {
		header.Set(wire.RoutineHeader, wire.FewRoutine)
	}
	return out, c.callWithHeader(ctx, http.MethodGet, "/v1/history?"+query.Encode(), nil, header, out)
}

func get[T any](ctx context.Context, c *Client, path string, query url.Values) (*T, error) {
	out := new(T)
	return out, c.call(ctx, http.MethodGet, path+"?"+query.Encode(), nil, out)
}
