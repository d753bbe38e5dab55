package kafkagroups

// groupTable has the groups by namespace and name, so that a list of one namespace visits no other. It has no empty
// namespaces.
type groupTable map[Namespace]map[string]*entry

// get returns nil if there is no such group.
func (t groupTable) get(key groupKey) *entry { return t[key.Namespace][key.name] }

func (t groupTable) add(e *entry) {
	if t[e.key.Namespace] == nil {
		t[e.key.Namespace] = make(map[string]*entry)
	}
	t[e.key.Namespace][e.key.name] = e
}

func (t groupTable) remove(key groupKey) {
	delete(t[key.Namespace], key.name)
	if len(t[key.Namespace]) == 0 {
		delete(t, key.Namespace)
	}
}
