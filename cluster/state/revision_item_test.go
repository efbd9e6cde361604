package state

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/novaplan/novaplan/spec"
)

// Released versions stored these words in this order. Renaming a Go type must not change them.
func TestStoredKindsOfBlocks(t *testing.T) {
	const want = "spec secret zone pool flavor image network servergroup keypair securitygroup snapshot " +
		"aggregate host volume bucket backup_key instance"
	s := &spec.Spec{}
	for _, field := range reflect.ValueOf(s).Elem().Fields() {
		if field.Kind() == reflect.Slice {
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
		}
	}
	s.Instances[0].UserData = spec.Secret{HMAC: []byte("mac"), Sealed: []byte("sealed")}
	_, chunks := encoded(t, s)
	data, _ := decompress(chunks)
	var kinds []string
	for next := range items(data) {
		kinds = append(kinds, next.Kind)
	}
	if got := strings.Join(kinds, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestEqualBodiesAreDecodedOnce(t *testing.T) {
	_, chunks := encoded(t, largeSpec(10))
	s, err := DecodeSpec(chunks...)
	if err != nil {
		t.Fatal(err)
	}
	if a, b := s.Instances[8], s.Instances[9]; &a.NICs[0] != &b.NICs[0] || a.Name == b.Name || a.Source == b.Source {
		t.Errorf("want one list of NICs, two names and two lines:\n%+v\n%+v", a, b)
	}
}

// FuzzItems compares the fast paths with the library.
func FuzzItems(f *testing.F) {
	_, chunks := encoded(f, &spec.Spec{Instances: largeSpec(6).Instances})
	data, _ := decompress(chunks)
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		var first cbor.RawMessage
		if want, err := decoder.UnmarshalFirst(data, &first); err == nil {
			if rest, ok := skipValue(data); ok && !bytes.Equal(rest, want) {
				t.Fatalf("%d bytes are left, want %d", len(rest), len(want))
			}
		}
		bodies := instanceBodies{}
		for next := range items(data) {
			var got, want spec.Instance
			gotErr, wantErr := bodies.decode(next.Whole, &got), decode(next.Whole, &want)
			if (gotErr == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
				t.Fatalf("got %+v, %v; want %+v, %v", got, gotErr, want, wantErr)
			}
		}
	})
}
