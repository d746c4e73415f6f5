"""Runs the parts of OpenStack that have no suitable program: serve.py PART [OPTION...]"""

import sys


def serve_wsgi(application, port):
    """Serves one request at a time, which suits SQLite."""
    from wsgiref import simple_server
    simple_server.WSGIServer.request_queue_size = 100
    simple_server.make_server("127.0.0.1", port, application).serve_forever()


def keystone():
    """The identity service."""
    from keystone.server import wsgi
    serve_wsgi(wsgi.initialize_public_application(), 5001)


def placement():
    """The inventory that Nova's scheduler uses."""
    from placement import wsgi
    serve_wsgi(wsgi.init_application(), 8778)


def nova():
    """All of Nova in one process, so that its messages need no broker."""
    import nova.monkey_patch  # noqa: F401  (must come first)
    from nova import config, context, objects, service
    from oslo_log import log
    objects.register_all()
    config.parse_args(sys.argv)
    log.setup(config.CONF, "nova")
    for topic in ("conductor", "scheduler", "compute"):
        service.Service.create(binary=f"nova-{topic}", topic=topic).start()
    objects.host_mapping.discover_hosts(context.get_admin_context())
    api = service.WSGIService("osapi_compute")
    api.start()
    api.wait()


def neutron_tables():
    """Creates Neutron's tables directly, because its migrations do not support SQLite."""
    import sqlalchemy
    from neutron.db.migration.models import head
    head.get_metadata().create_all(sqlalchemy.create_engine("sqlite:///neutron.db"))


globals()[sys.argv.pop(1)]()
