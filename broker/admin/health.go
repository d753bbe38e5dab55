package admin

import (
	"net/http"
)

// healthz serves the liveness probe. It fails only if Config.Liveness is set and returns an error.
func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) error {
	check, status := Check{Name: "live", Ready: true}, http.StatusOK
	if s.cfg.Liveness != nil {
		if err := s.cfg.Liveness(); err != nil {
			check, status = Check{Name: "live", Message: err.Error()}, http.StatusServiceUnavailable
		}
	}
	writeJSON(w, status, check)
	return nil
}

// readyz serves the readiness probe. It lists all checks, and responds with 503 if any of them is not ready.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) error {
	out := Readiness{Ready: true, Checks: []Check{}}
	if s.cfg.Readiness != nil {
		out.Checks = append(out.Checks, s.cfg.Readiness(r.Context())...)
	}
	for _, c := range out.Checks {
		out.Ready = out.Ready && c.Ready
	}
	status := http.StatusOK
	if !out.Ready {
		status = http.StatusServiceUnavailable
	}
	writeJSON(w, status, out)
	return nil
}
