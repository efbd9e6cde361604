package state

import (
	"reflect"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/internal/test/filltest"
	"github.com/novaplan/novaplan/spec"
)

func TestNoSecretIsMissed(t *testing.T) {
	var s, original spec.Spec
	filltest.Fill(&original)
	want := filltest.Fill(&s)[reflect.TypeFor[spec.Secret]()]
	fresh := spec.Secret{HMAC: []byte("new"), Sealed: []byte("new")}
	mapped := s.MapSecrets(func(spec.Secret) spec.Secret { return fresh })
	if got := mapped.Secrets(); !reflect.DeepEqual(got, slices.Repeat([]spec.Secret{fresh}, want)) {
		t.Errorf("MapSecrets must replace %d secrets: %#v", want, got)
	}
	if !reflect.DeepEqual(s, original) {
		t.Error("MapSecrets modified its receiver")
	}
	s.Instances[0].AdminPass = fresh // An instance's secrets are written once if they are equal.
	_, chunks, err := EncodeSpec(&s)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeSecrets(chunks); err != nil || len(got) != want {
		t.Errorf("decodeSecrets finds %d of %d secrets: %v", len(got), want, err)
	}
}
