package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

func TestImageOfAShelvedServer(t *testing.T) {
	t.Parallel()
	u, other := cloudtest.Shared(t).NewUser(t, "shelves"), cloudtest.Shared(t).NewUser(t, "beside-shelves")
	id := bootServer(t, u, "")
	act := func(action, status string) {
		t.Helper()
		u.Do(t, 202, "POST"+serversAPI+id+"/action", fmt.Sprintf("{%q: null}", action))
		awaitField(t, u, status, "GET"+serversAPI+id, "server", "status")
	}
	server := u.Do(t, 200, "GET"+serversAPI+id, "")
	act("suspend", "SUSPENDED")
	act("shelve", "SHELVED_OFFLOADED")
	image := u.Do(t, 200, "GET /image/v2/images?name="+server.Text("server", "name")+"-shelved", "").
		Text("images", 0, "id")
	at := " /image/v2/images/" + image
	if file := u.Do(t, 200, "GET"+at+"/file", "").Body; !strings.HasPrefix(string(file), "QFI") {
		t.Errorf("its file begins with %.8q", file)
	}
	other.Do(t, 404, "GET"+at, "")
	u.Do(t, 409, "DELETE"+at, "")
	fromIt := strings.Replace(bodyOfServer(t, u, ""), server.Text("server", "image", "id"), image, 1)
	u.Do(t, 400, "POST /compute/v2.1/servers", fromIt)
	act("unshelve", "ACTIVE")
	u.Do(t, 404, "GET"+at, "")
	removeServer(t, u, id)
}
