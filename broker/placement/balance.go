package placement

import "slices"

// step moves one unit of load between two brokers by changing one group.
type step struct {
	from, to string
	group    int
}

// balance equalizes the brokers' load. It repeatedly moves one unit along a path of steps, from a source broker to a
// destination whose load is more than a unit lower. findGroup returns the index of a group that permits a step, or a
// negative number. The apply callback performs all steps of a path, or returns false and performs none.
func balance(nodes []string, load map[string]int, unit int, findGroup func(from, to string) int, apply func([]step) bool) {
	for improved := true; improved; {
		improved = false
		byLoad := slices.Clone(nodes)
		slices.SortStableFunc(byLoad, func(a, b string) int { return load[b] - load[a] })
		for _, from := range byLoad {
			lowest := load[byLoad[len(byLoad)-1]]
			if load[from] <= lowest+unit {
				break
			}
			if path := findPath(nodes, load, unit, lowest, from, findGroup); len(path) > 0 && apply(path) {
				load[from] -= unit
				load[path[len(path)-1].to] += unit
				improved = true
				break
			}
		}
	}
}

// findPath returns the shortest path from the source broker to the least loaded broker that it can reach. It returns
// nil unless that destination's load is more than a unit lower than the source's. lowest is the lowest load of all.
func findPath(nodes []string, load map[string]int, unit, lowest int, from string, findGroup func(from, to string) int) []step {
	prev := map[string]step{from: {}}
	best := ""
	for queue := []string{from}; len(queue) > 0 && (best == "" || load[best] > lowest); queue = queue[1:] {
		at := queue[0]
		for _, next := range nodes {
			if _, seen := prev[next]; seen {
				continue
			}
			if g := findGroup(at, next); g >= 0 {
				prev[next] = step{from: at, to: next, group: g}
				queue = append(queue, next)
				if load[next]+unit < load[from] && (best == "" || load[next] < load[best]) {
					if best = next; load[best] == lowest {
						break
					}
				}
			}
		}
	}
	var path []step
	for at := best; at != "" && at != from; at = prev[at].from {
		path = append(path, prev[at])
	}
	slices.Reverse(path)
	return path
}
