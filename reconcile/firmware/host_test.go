package firmware

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

func FuzzWholeOrNil(f *testing.F) {
	volume := strings.Repeat("\x00", 32) + "\x30\x00\x00\x00\x00\x00\x00\x00_FVHvars"
	const tpm = "\x02\x01\x00\x0a\x00\x00\x00\x00\x00\x0ekeys"
	for content, whole := range map[string]bool{
		"": false, "\xff\xff": false, volume: true, volume[:46]: false, tpm: true, tpm[:12]: false, tpm[:4]: false,
	} {
		if f.Add([]byte(content)); wholeOrNil([]byte(content)) != nil != whole {
			f.Errorf("%q: want whole %v", content, whole)
		}
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		if got := wholeOrNil(content); got != nil && (len(got) == 0 || !bytes.Equal(got, content)) {
			t.Errorf("%q became %q", content, got)
		}
	})
}

// bootingHost has variables that are written during each of the first reads.
type bootingHost struct {
	Reader
	writes int64
}

func (h *bootingHost) StatFiles(_ context.Context, files []string) (map[string]hypervisor.FileInfo, error) {
	return map[string]hypervisor.FileInfo{files[0]: {Modified: 100 - h.writes}}, nil
}

func (h *bootingHost) ReadVariables(context.Context, string) ([]byte, error) {
	if h.writes == 0 {
		return []byte("steady"), nil
	}
	h.writes--
	return []byte("torn"), nil
}

func TestVariablesAreReadUntilSteady(t *testing.T) {
	if got, _, err := readVariables(t.Context(), &bootingHost{writes: 2}, "/v"); string(got) != "steady" {
		t.Errorf("read %q: %v", got, err)
	}
	if got, _, err := readVariables(t.Context(), &bootingHost{writes: 50}, "/v"); !errors.Is(err, ErrBooting) {
		t.Errorf("read %q: %v", got, err)
	}
}

func TestVariablesOfArmFitIntoTheRecord(t *testing.T) {
	k := &Keeper{
		Seal:   func(text string) (spec.Secret, error) { return spec.Secret{Sealed: []byte(text)}, nil },
		Unseal: func(s spec.Secret) (string, error) { return string(s.Sealed), nil },
	}
	content := make([]byte, 64<<20)
	copy(content, "variables")
	part, err := k.sealPart(content)
	back, _ := k.openPart(part)
	if !bytes.Equal(back, content) || len(part.Content.Sealed) > state.MaxFirmwarePart/100 {
		t.Errorf("%d bytes came back from %d: %v", len(back), len(part.Content.Sealed), err)
	}
}
