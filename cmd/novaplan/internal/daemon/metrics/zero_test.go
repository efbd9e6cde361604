package metrics

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// The actions are taken from the source, so that a new one can't be forgotten.
func TestEveryActionCountsFromZero(t *testing.T) {
	m := New(Sources{Version: "dev"})
	counters, page := prometheus.NewRegistry(), httptest.NewRecorder()
	counters.MustRegister(m.ended)
	promhttp.HandlerFor(counters, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	files, _ := filepath.Glob("../../../../../cluster/state/*.go") // The pattern is valid.
	constant, found := regexp.MustCompile(`\bAction = ("[a-z-]+")`), 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil || strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, action := range constant.FindAllSubmatch(source, -1) {
			found++
			if !strings.Contains(page.Body.String(), fmt.Sprintf(`{action=%s,phase="failed"} 0`, action[1])) {
				t.Errorf("%s has no series; add it to state.Actions", action[1])
			}
		}
	}
	if found == 0 {
		t.Error("no action was found")
	}
}
