package rest

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSlashAtTheEndOfAPath(t *testing.T) {
	s := &Service{Root: "/x", StrictLists: []string{"/volumes"}}
	for _, pattern := range []string{
		"GET /tags", "GET /tags/{id}", "PUT /tags", "PUT /tags/{id}", "DELETE /tags", "DELETE /tags/{id}",
		"GET /volumes", "GET /volumes/{id}", "POST /volumes", "PUT /volumes/{id}",
	} {
		s.Handle(pattern, func(*Request) error { return nil })
	}
	for request, served := range map[string]bool{
		"GET /tags/": true, "PUT /tags/": true, "DELETE /tags/": false, "DELETE /tags/a/": true,
		"GET /volumes": true, "GET /volumes/": false, "POST /volumes/": true, "PUT /volumes/": false,
	} {
		method, path, _ := strings.Cut(request, " ")
		if to, ok := s.match(httptest.NewRequest(method, s.Root+path, nil)); !ok {
			t.Errorf("%s has no route", request)
		} else if err := to.handle(nil); served != (err == nil) {
			t.Errorf("%s: got %v, want served = %t", request, err, served)
		}
	}
}
