"""What later formats have added to a fixture. Each part is a module, whose `store` returns its list, and whose `check` takes that list."""
from upgrade import (caps_data, classic_data, clients_data, custody_data, dictionary_data, growth_data, hints_data, loss_data, mirror_data,
                     retries_data, roles_data, settings_data, standby_data, typed)

# The keys are the names of the parts in NAME.json.
IN_ARCHIVE = {"typed": typed, "classic": classic_data}
IN_OWN_INSTANCES = {"mirror": mirror_data, "clients": clients_data, "tuned": settings_data, "standby": standby_data, "hinted": hints_data,
                    "grown": growth_data, "lossy": loss_data, "crashy": custody_data, "capped": caps_data, "failing": retries_data,
                    "teams": roles_data, "alike": dictionary_data}


def check_all(checks):
    checks.compare()
    for name, part in (IN_ARCHIVE | IN_OWN_INSTANCES).items():
        if name in checks.wanted:
            part.check(checks, checks.wanted[name])
    checks.sends("new")
