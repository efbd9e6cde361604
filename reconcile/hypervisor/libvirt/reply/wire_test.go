package reply

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func words(values ...uint32) []byte {
	out, _ := binary.Append(nil, binary.BigEndian, values)
	return out
}

// A payload with every optional field yields its errno, and one that is cut short still yields its code.
func TestAnnotate(t *testing.T) {
	text := append(words(1, 5), "hallo\x00\x00\x00"...)
	whole := slices.Concat(words(38, 18), text, words(2), text, make([]byte, 20), text, text, text, words(122, 0, 0))
	want := Error{
		Code: golibvirt.ErrSystemError, Domain: FromStorage, Errno: EDQUOT,
		Subdriver: hypervisor.SubdriverStorage, Repeatable: true,
	}
	for size := 4; size <= len(whole); size++ {
		payload := bytes.Clone(whole[:size])
		Annotate(83, payload)
		got, _ := From(golibvirt.Error{Code: binary.BigEndian.Uint32(payload)})
		if got.Code != want.Code || size == len(whole) && got != want || !bytes.Equal(payload[4:], whole[4:size]) {
			t.Errorf("%d bytes: got %+v", size, got)
		}
	}
	Annotate(83, nil)
	Annotate(83, words(38, 18, 1, 1<<32-1))
}
