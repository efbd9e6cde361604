package advicetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/advise"
)

func TestOperandsArriveUnchanged(t *testing.T) {
	for _, operand := range []string{"kvm1", "", "instance.web[0]", `instance.db["it's a $b"]`, "a`b", `a\`, "grün"} {
		got, err := Command("Run `novaplan plan`, then "+advise.Command("stop\n    %s -json", operand)+".", "^stop")
		if want := []string{"stop", operand, "-json"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestAdviceThatCannotBePastedIsRefused(t *testing.T) {
	for _, output := range []string{
		"novaplan plan", "`virsh resume a`", "`novaplan fence HOST`", "`novaplan stop instance.NAME`",
		"`novaplan stop instance.web[0]`", "`novaplan stop <address>`", "`novaplan stop ...`", "`novaplan stop 'a`",
	} {
		if got, err := Command(output, ""); err == nil {
			t.Errorf("%s gives %q", output, got)
		}
	}
}

func TestConfirmerTypesWhatIsAskedFor(t *testing.T) {
	var typed strings.Builder
	c := &Confirmer{Stdin: &typed}
	for _, text := range []string{"Do this? Type yes to go", " on; anything else changes nothing: ", "yes\n",
		"Type shop to go on; anything else changes nothing: "} {
		fmt.Fprint(c, text)
	}
	if typed.String() != "yes\nshop\n" {
		t.Errorf("typed %q", typed.String())
	}
}
