package state_test

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestLoginsOfImages(t *testing.T) {
	const url = "https://ci:new@images.example.org/os.qcow2"
	s := &spec.Spec{Images: []spec.Image{{Address: "image.os"}}}
	s.Images[0].SetURL(url)
	built := &state.Instance{Image: "image.os", ImageSource: "https://ci:old@images.example.org/os.qcow2"}
	if got := (state.State{}).Compare(built, &s.Images[0]); got != state.SameImage {
		t.Errorf("an instance that was recorded with its login has another image: %v", got)
	}
	if _, _, err := state.EncodeSpec(s); err == nil {
		t.Error("a login that isn't sealed was encoded")
	}
	if s.InlineLogins(); s.Images[0].Location != url {
		t.Errorf("without a key: %+v", s.Images[0])
	}
}
