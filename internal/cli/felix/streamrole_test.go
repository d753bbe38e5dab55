package felix

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestStreamOutputShowsTheRole(t *testing.T) {
	for role, want := range map[admin.Mirror][2]string{
		{Standby: true, Peer: "p"}:           {"standby", "standby of incarnation p"},
		{Standby: true, Demoted: true}:       {"demoted", "demoted"},
		{Standby: true, Promoting: true}:     {"promoting", "repeat it"},
		{Standby: true, Stopped: "diverged"}: {"diverged", "stopped copying: diverged"},
		{Forced: true}:                       {"AGE\n", "promoted by force"},
	} {
		var list, info strings.Builder
		var scope tenantScope
		testkit.Must(t, streamTable(scope, []admin.Stream{{Mirror: role}}).Write(&list))
		testkit.Must(t, describeStream(&info, admin.Stream{Mirror: role}))
		if !strings.Contains(list.String(), want[0]) || !strings.Contains(info.String(), want[1]) {
			t.Errorf("list and describe %+v: got\n%s%s\nwant %q", role, &list, &info, want)
		}
	}
}
