package auth

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestAForwardedTenantHasNoRoleForOlderLeaders(t *testing.T) {
	r := &http.Request{Header: http.Header{}}
	Vouch(r.Header, Caller{Kind: Certificate, Name: "ann", Role: state.Operator, Tenant: "shop"})
	got, err := new(Authenticator).resolveForwarded(r, Caller{Kind: Member})
	if err != nil || got.Role != state.Operator || got.Tenant != "shop" {
		t.Errorf("%+v, %v", got, err)
	}
	var older struct{ Role string }
	data, _ := base64.StdEncoding.DecodeString(r.Header.Get(ForwardedHeader))
	if err := json.Unmarshal(data, &older); err != nil || older.Role != "" {
		t.Errorf("an older leader reads %+v, %v", older, err)
	}
}
