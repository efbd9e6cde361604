// Package inspection asks libvirt about domains and storage that novaplan didn't make. It changes nothing that lasts.
// Begin at [Host.Domain]; package foundxml reads the XML.
package inspection

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"
)

// Host is what an inspection needs of a connection.
type Host struct {
	// Do makes one call. If it gives up waiting, the call may go on in the background.
	Do func(ctx context.Context, call func(rpc *golibvirt.Libvirt) error) error
	// InFolder runs fn with a transient pool that has just scanned dir.
	InFolder func(ctx context.Context, dir string, fn func(golibvirt.StoragePool) error) error
	// Head returns the first n bytes of a volume's file.
	Head func(ctx context.Context, volume golibvirt.StorageVol, n int64) ([]byte, error)
}

// ask makes one call and returns its result. A result that arrives too late is dropped.
func ask[T any](ctx context.Context, h Host, call func(rpc *golibvirt.Libvirt) (T, error)) (value T, err error) {
	answer := make(chan T, 1)
	err = h.Do(ctx, func(rpc *golibvirt.Libvirt) error {
		value, err := call(rpc)
		if err == nil {
			answer <- value
		}
		return err
	})
	if err == nil {
		value = <-answer
	}
	return value, err
}
