package timed

import (
	"context"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The calls in this file are forwarded unchanged. They get their deadline from the caller or the driver, or need none.

func (t timedHost) Close() error { return t.host.Close() }

func (t timedHost) VouchPool(pool hypervisor.Pool) { t.host.VouchPool(pool) }

func (t timedHost) HostLoad(ctx context.Context) hypervisor.Load { return t.host.HostLoad(ctx) }

func (t timedHost) GuestAddresses(ctx context.Context, uuids []string) (map[string][]hypervisor.GuestAddress, error) {
	return t.host.GuestAddresses(ctx, uuids)
}

func (t timedHost) ProbeKVM(ctx context.Context) (string, error) { return t.host.ProbeKVM(ctx) }

func (t timedHost) CheckPeer(ctx context.Context, peerURI string) error {
	return t.host.CheckPeer(ctx, peerURI)
}

func (t timedHost) Events(ctx context.Context) (<-chan hypervisor.Event, error) {
	return t.host.Events(ctx)
}

func (t timedHost) MeasureCopy(ctx context.Context, pool hypervisor.Pool, name string) (int64, error) {
	return t.host.MeasureCopy(ctx, pool, name)
}

func (t timedHost) OpenConsole(ctx context.Context, uuid string, rw io.ReadWriter, force bool) error {
	return t.host.OpenConsole(ctx, uuid, rw, force)
}

func (t timedHost) ConsoleLog(ctx context.Context, uuid string, limit int64) ([]byte, error) {
	return t.host.ConsoleLog(ctx, uuid, limit)
}

func (t timedHost) OpenDisplay(
	ctx context.Context, uuid string, protocol hypervisor.DisplayProtocol, rw io.ReadWriter,
) error {
	return t.host.OpenDisplay(ctx, uuid, protocol, rw)
}
