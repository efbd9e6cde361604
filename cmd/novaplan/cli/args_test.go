package cli

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestLongFlagsMayHaveOneDash(t *testing.T) {
	got := NormalizeFlags(strings.Fields("plan -out=x --json -o wide -owide -h - -var a=-b -- -out"))
	want := strings.Fields("plan --out=x --json -o wide -owide -h - --var a=-b -- -out")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestQuotesThatAShellTook(t *testing.T) {
	for in, want := range map[string]string{
		`instance.db[standby]`:   `instance.db["standby"]`,
		`instance.db["standby"]`: `instance.db["standby"]`,
		`instance.web[2]`:        `instance.web[2]`,
		`instance.web`:           `instance.web`,
		`instance.web[]`:         `instance.web[]`,
	} {
		if got := RequoteKey(in); got != want {
			t.Errorf("requote(%s) = %s, want %s", in, got, want)
		}
	}
}
