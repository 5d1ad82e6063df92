"""Who may reach a service, and how is that proved?"""
