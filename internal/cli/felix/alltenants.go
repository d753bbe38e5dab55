package felix

import "github.com/spf13/cobra"

// tenantScope is the --all-tenants flag of a list.
type tenantScope struct{ all bool }

func tenantScopeFlag(cmd *cobra.Command) *tenantScope {
	s := new(tenantScope)
	cmd.Flags().BoolVarP(&s.all, "all-tenants", "A", false, "list what your token can see in every tenant")
	return s
}

// filter returns the tenant to list, or "" for all tenants.
func (s tenantScope) filter(q adminClient) string {
	if s.all {
		return ""
	}
	return q.tenant
}

// cell returns the value of the TENANT column, which is hidden for a single tenant.
func (s tenantScope) cell(tenant string) string {
	if s.all {
		return tenant
	}
	return ""
}
