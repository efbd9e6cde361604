package client

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// sentError is the failure of a request that a server may have got.
type sentError struct{ error }

func (e sentError) Unwrap() error { return e.error }

// traceSending returns a context for one request, and a flag that is set once all of that request has been sent.
func traceSending(ctx context.Context) (context.Context, *atomic.Bool) {
	sent := new(atomic.Bool)
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteRequest: func(info httptrace.WroteRequestInfo) { sent.Store(info.Err == nil) },
	}), sent
}

// mayChange reports whether a request may change something, so that it matters whether it was carried out.
func mayChange(method string, header http.Header) bool {
	_, isQuestion := header["X-Idempotency-Key"]
	return !isQuestion && method != http.MethodGet && method != http.MethodHead
}

// withUnknownOutcome adds to an error that an attempt at its request may have been carried out. The error may be the
// refusal of another member, which then says nothing about that attempt.
func withUnknownOutcome(err error) error {
	e, ok := err.(*wire.Error)
	if !ok {
		return fmt.Errorf("%w; the request was sent, so it is unknown whether it was carried out", err)
	}
	next := *e
	next.Detail = append(slices.Clip(e.Detail),
		"Another server got the request before and didn't answer, so it is unknown whether it was carried out.")
	return &next
}
